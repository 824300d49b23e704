#include "sim/search/search_text.h"

#include <algorithm>

#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/text_wrap.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/predict/facts.h"
#include "sim/report/evidence_report.h"
#include "sim/report/facts_report.h"
#include "sim/search/plan_table.h"
#include "sim/search/ranking.h"
#include "sim/search/support.h"

namespace stepcast {
namespace {

std::string count(std::int64_t number) { return with_thousands(static_cast<double>(number)); }

std::string percent(double share) { return number_text(100 * share, 3) + " %"; }

/// What the goal's figure is called, for the same tokens.
std::string noun(Goal goal) {
  switch (goal) {
    case Goal::kTime:
      return "faster";
    case Goal::kRent:
      return "cheaper";
    case Goal::kEnergy:
      return "more energy-efficient";
  }
  return "";
}

std::vector<std::string> support_paragraphs(const SearchResult& result) {
  const Report& report = *result.plans.front().report;
  const std::string nearest = "Nearest measured run: " + nearest_run_text(report) + ".";
  std::vector<std::string> paragraphs = {own_runs_paragraph(result.questions.front())};
  std::erase(paragraphs, "");
  if (is_supported(report)) {
    paragraphs.push_back(nearest);
    return paragraphs;
  }
  const std::string limit = close_limit_text(report);
  std::string warning = report.evidence.has_near_run() ? "" : "no measured run is near this plan";
  if (!limit.empty()) warning += (warning.empty() ? "" : ", and ") + limit;
  paragraphs.push_back("Warning: " + warning +
                       ". Time it before you rely on it, and pass the run with --measured.");
  if (report.evidence.has_near_run()) paragraphs.push_back(nearest);
  if (const std::optional<FoundPlan>& safer = result.supported)
    paragraphs.push_back(
        "Safer: " + to_text(safer->plan) + ". It takes " + to_text(safer->expected_step_time) +
        ", and is the best plan that measured runs support. Nearest measured run: " +
        nearest_run_text(*safer->report) + ".");
  return paragraphs;
}

std::string safety_note(const SearchResult& result) {
  if (result.plans.size() < 2 || result.plans[1].figure >= result.plans.front().figure) return "";
  return "It ranks first because the " + noun(result.goal) + " plans gain less than " +
         percent(kPriceOfSafety) + " and are tight on memory.";
}

std::vector<std::string> training_paragraphs(const SearchResult& result) {
  std::vector<std::string> paragraphs;
  for (std::size_t i = 0; i < result.economies.size(); ++i)
    if (!result.economies[i].empty())
      paragraphs.push_back("The plans on " + counted(result.questions[i].num_gpus, "GPU") +
                           economies_text(result.economies[i]) + ".");
  const std::size_t best = result.plans.empty() ? 0 : result.plans.front().question;
  if (std::string text = memory_assumptions_text(workload_facts(result.questions[best]));
      !text.empty())
    paragraphs.push_back(std::move(text));
  return paragraphs;
}

std::string job_text(const SearchResult& result) {
  const Scenario& scenario = result.questions.front();
  const bool is_mixed = !scenario.topology.has_one_device();
  std::string gpus;
  for (const Scenario& question : result.questions)
    gpus +=
        (gpus.empty() ? "" : ", ") +
        (is_mixed ? devices_text(question.topology, question.num_gpus) : count(question.num_gpus));
  if (!is_mixed) gpus += " x " + scenario.topology.device.name;
  const WorkloadFacts facts = workload_facts(scenario);
  return facts.model + " on " + gpus + " (" + scenario.topology.name + "), " + scenario.stack.name +
         ", global batch " + facts.batch + ", " + facts.precision_name;
}

/// Returns why the scenario's own plan has no row, or "".
std::string own_text(const SearchResult& result) {
  if (!result.own || result.own->found) return "";
  const OwnPlan& own = *result.own;
  if (own.too_large)
    return "yours does not fit: " + own.too_large->name + " needs " +
           to_text(own.too_large->reserved) + " of " + to_text(own.too_large->capacity);
  return "yours can't run: " + own.refused.front().text();
}

void add_plans(Document& document, const SearchResult& result) {
  if (result.questions.size() > 1) {
    std::vector<PlanRow> rows;
    std::vector<std::string> without;
    for (std::size_t i = 0; i < result.questions.size(); ++i)
      if (const std::optional<FoundPlan>& best = result.best_of_question[i])
        rows.push_back({"", &*best});
      else
        without.push_back("No plan fits on " + count(result.questions[i].num_gpus) + " GPUs.");
    document.paragraph("The best plan for each number of GPUs:");
    document.table(plan_table(result, rows));
    document.list(without);
    document.gap();
    document.paragraph("The best plans of all:");
  }
  document.figure("plans");
  const std::vector<PlanRow> shown = shown_plans(result, document.shows(Detail::kPage));
  Table table = plan_table(result, shown);
  if (document.shows(Detail::kPage)) {
    table.columns.emplace_back("step vs. best");
    for (std::size_t i = 0; i < shown.size(); ++i)
      table.rows[i].cells.push_back(printed(
          "%+.1f %%",
          100 * (shown[i].plan->expected_step_time / shown.front().plan->expected_step_time - 1)));
  }
  document.table(std::move(table));
  const std::int64_t more =
      std::ranges::count_if(result.plans, [](const FoundPlan& plan) { return !plan.report; });
  if (more > 0 && !document.shows(Detail::kPage))
    document.paragraph("and " + count(more) + " more within " + percent(result.within) +
                       "; --top shows them");
  if (!result.alternatives.empty())
    document.paragraph(
        "alt: the best simulated plan of another strategy; --why \"pp 1\" searches one "
        "thoroughly.");
  document.paragraph(own_text(result));
}

/// Describes the recommended plan in full.
void add_best(Document& document, const SearchResult& result) {
  const FoundPlan& best = result.plans.front();
  const Report& report = *best.report;
  document.paragraph("Best: " + to_text(best.plan));
  document.paragraph("Its step takes " + to_text(best.expected_step_time) + " (90 % interval " +
                     to_text(report.step_time_low) + " to " + to_text(report.step_time_high) +
                     ").");
  for (const std::string& support : support_paragraphs(result)) document.paragraph(support);
  document.paragraph(safety_note(result));
  if (result.techniques.offload)
    document.paragraph("Offloading was tried because no plan fits without it.");
  if (result.value_per_day > Dollars(0))
    document.paragraph("Cost includes " + to_text(result.value_per_day) +
                       " per day of training in addition to the rent.");
  const auto tied = std::ranges::count_if(result.plans, &FoundPlan::tied);
  if (tied < 2) return;
  document.paragraph((document.shows(Detail::kPage) ? "Plans that are" : "=") +
                     (" statistically tied with the best: each is " + noun(result.goal)) +
                     " with a probability of at least 10 %.");
  document.paragraph(std::string("  To decide, run ") + (tied == 2 ? "both" : "the first three") +
                     " for 20 steps.");
}

std::string counts_text(const SearchResult& result) {
  const SearchCounts& counts = result.counts;
  std::string text =
      count(counts.plans) + " plans: " + count(counts.too_large) + " don't fit in memory";
  if (result.headroom > 0) text += " with " + percent(result.headroom) + " headroom";
  if (counts.bounded > 0)
    text += ", " + count(counts.bounded) + " can't come within " + percent(result.within) +
            " of the best";
  if (counts.estimated > 0)
    text += ", " + count(counts.estimated) + " were left out by their estimates";
  text += ", " + count(counts.simulated) + " simulated";
  if (counts.failed > 0) text += ", " + count(counts.failed) + " can't be timed";
  if (counts.left > 0) text += ", " + count(counts.left) + " not simulated within the time limit";
  return text + "." + (counts.failed > 0 ? " The first that can't: " + result.failure : "");
}

/// Lists the techniques that an option would add.
std::string left_out(const OptionalSearchAxes& axes) {
  if (is_data_parallel_only(axes.framework))
    return "Tried: the microbatch sizes, checkpointing, sharding and offload that the stack has.";
  if (axes.framework != Framework::kAny)
    return "Tried: only plans that " + std::string(name_of(axes.framework)) + " can run" +
           (axes.every_switch
                ? "."
                : ", with TP inside a node, at least " + count(kLeastTokensPerCpRank) +
                      " tokens per CP rank and at most " + count(kMostTokensPerMicrobatch) +
                      " per microbatch. Sequence parallelism, ZeRO-1 and data-parallel overlap "
                      "are on where possible, and only the best plan is also tried without them. "
                      "ZeRO-1 shards "
                      "over all replicas.");
  std::string text;
  const auto add = [&](bool is_in, const char* what) {
    if (!is_in) text += (text.empty() ? "" : ", ") + std::string(what);
  };
  add(axes.context_parallel, "context parallelism (cp)");
  add(axes.shared_gradients, "zero_stage 2 and 3");
  add(axes.split_backward, "zero-bubble schedules");
  return text.empty() ? "" : "Not tried: " + text + ". --free includes them.";
}

/// Lists what no option makes the search vary.
std::string not_searched_text(const SearchResult& result) {
  std::string text = "Not tried, unless the scenario's plan sets them: ";
  for (const std::string_view field :
       fields_not_searched(result.questions.front(), result.techniques))
    text += std::string(field) + ", ";
  return text + (result.techniques.refinements ? "and recompute of other modules."
                                               : "and recompute of single modules or layers.");
}

std::string certificate(const SearchResult& result) {
  if (!result.complete) {
    const double gain = 1 - result.least_left / result.plans.front().figure;
    if (result.least_left == 0)
      return "Time limit reached: " + noun(result.goal) + " plans may remain.";
    return "Time limit reached: " + (gain <= 0 ? "no remaining plan is " + noun(result.goal) + "."
                                               : "plans that are at most " + percent(gain) + " " +
                                                     noun(result.goal) + " may remain.");
  }
  if (!result.is_exact)
    return "Estimates chose the plans to examine. A " + noun(result.goal) +
           " plan is possible, but unlikely to gain more than " + percent(kSearchMargin) +
           "; --effort 10 looks further.";
  return std::string(result.variants > 0 ? "Apart from slower --variants, no" : "No") +
         " other plan is within " + percent(result.within) + " of the best.";
}

std::string snippet(const Plan& plan) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  write_plan(json, plan);
  std::string text = json.text();
  while (!text.empty() && text.back() == '\n') text.pop_back();
  return "\"plan\": " + text;
}

}  // namespace

std::string economies_text(const std::vector<std::string>& settings) {
  return " save memory with" + set_options(settings) +
         "; without that, a plan needs slower sharding or offload, or none fits";
}

std::vector<std::string> certificate_paragraphs(const SearchResult& result) {
  std::vector<std::string> paragraphs = {counts_text(result)};
  if (result.variants > 0)
    paragraphs.push_back(counted(result.variants, "slower variant") +
                         " of these plans hidden; --variants shows them.");
  paragraphs.push_back(certificate(result));
  if (result.uses_one_route_draw)
    paragraphs.emplace_back(
        "Plans were timed with one sample of ECMP routes; predict takes the median of several.");
  paragraphs.push_back(left_out(result.techniques));
  if (!is_data_parallel_only(result.techniques.framework))
    paragraphs.push_back(not_searched_text(result));
  std::erase(paragraphs, "");
  return paragraphs;
}

Document search_document(const SearchResult& result, Detail detail) {
  Document document(detail);
  document.title(result.questions.front().name);
  document.paragraph(job_text(result));
  document.input_warnings(result.questions.front().input_warnings);
  document.gap();
  if (result.plans.empty()) {
    document.paragraph(own_text(result));
    document.paragraph(counts_text(result));
    return document;
  }
  document.figure("answer");
  add_plans(document, result);
  document.gap();
  add_best(document, result);
  document.gap();
  for (const std::string& line : training_paragraphs(result)) document.paragraph(line);
  document.figure("more plans");
  document.page_heading("Method");
  if (document.shows(Detail::kVerbose)) {
    for (const std::string& line : certificate_paragraphs(result)) document.paragraph(line);
  } else {
    if (result.counts.failed > 0) document.paragraph(counts_text(result));
    document.paragraph(certificate(result) + " --verbose shows what was tried.");
  }
  const FoundPlan& best = result.plans.front();
  const std::string gpus = std::to_string(result.questions[best.question].num_gpus);
  document.gap();
  document.paragraph("For the scenario" +
                     (result.questions.size() > 1 ? ", with \"num_gpus\": " + gpus : "") +
                     " (-o saves it, --launch prints its command):");
  document.paragraph(snippet(best.plan));
  return document;
}

std::string why_text(const SearchResult& result, const SearchResult& why) {
  const SearchCounts& counts = why.counts;
  std::string text =
      counted(counts.plans, "plan") + (counts.plans == 1 ? " is" : " are") + " like that. ";
  if (why.plans.empty())
    return text + (counts.failed > 0 ? why.failure : "None of them fits in memory.") + "\n";
  const FoundPlan& best = why.plans.front();
  text += "The best takes " + to_text(best.expected_step_time);
  if (!result.plans.empty()) {
    const double behind = best.figure / result.plans.front().figure - 1;
    text += behind <= 0 ? ", and no other plan is " + noun(result.goal)
                        : ", " + percent(behind) + " worse than the overall best";
  }
  return text + ":\n  " + wrap_text(to_text(best.plan), 2);
}

}  // namespace stepcast
