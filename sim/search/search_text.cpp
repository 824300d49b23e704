#include "sim/search/search_text.h"

#include <algorithm>

#include "sim/base/csv/csv_line.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/model/composition.h"
#include "sim/plan/rules/composition_rules.h"

namespace stepcast {
namespace {

constexpr const char* kColumns = "  %-5s %5s  %-9s %-21s %7s  %-22s %-14s %s\n";

std::string count(std::int64_t number) { return with_thousands(static_cast<double>(number)); }

std::string percent(double share) { return number_text(100 * share, 3) + " %"; }

const Scenario& scenario_of(const SearchResult& result, const FoundPlan& plan) {
  return result.questions[plan.question];
}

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

std::string headline(const SearchResult& result) {
  const Scenario& scenario = result.questions.front();
  std::string gpus;
  for (const Scenario& question : result.questions)
    gpus += (gpus.empty() ? "" : ", ") + count(question.num_gpus);
  return scenario.name + "\n  " + scenario.model.name + " on " + gpus + " x " +
         scenario.topology.device.name + " (" + scenario.topology.name + "), " +
         scenario.stack.name + ", global batch " + batch_text(scenario.model, scenario.training) +
         ", " +
         std::string(
             precision_name(scenario.training.precision, scenario.training.formats.recipe)) +
         "\n\n";
}

std::string memory_text(const Report& report) {
  const StageMemory& stage = report.memory[report.fullest_stage];
  return printed("%.0f of %.0f GiB", static_cast<double>(stage.reserved.value()) / (1 << 30),
                 static_cast<double>(stage.capacity.value()) / (1 << 30)) +
         (stage.fit == Fit::kMayFit ? "?" : "");
}

/// "38.2 days, 704,000 USD" for the tokens of the run, or the rent of 10^12 of them; energy where
/// there are no prices.
std::string cost_text(const Report& report) {
  const auto money_or_energy = [](Dollars rent, Joules energy) {
    return rent > Dollars(0) ? to_text(rent) : to_text(energy);
  };
  if (!report.run)
    return money_or_energy(report.rent_per_step * report.steps_per_trillion_tokens,
                           report.energy_per_step * report.steps_per_trillion_tokens);
  if (!report.run->ends) return "never ends";
  return printed("%.3g days, ", report.run->time.value() / 86400) +
         money_or_energy(report.run->rent, report.run->energy);
}

std::string line(const SearchResult& result, const FoundPlan& plan, const std::string& mark) {
  const Report& report = *plan.report;
  const double best = result.plans.empty() ? plan.figure : result.plans.front().figure;
  const double behind = plan.figure / best - 1;
  return printed(kColumns, mark.c_str(), count(scenario_of(result, plan).num_gpus).c_str(),
                 to_text(plan.step_time).c_str(),
                 (to_text(report.step_time_low) + " to " + to_text(report.step_time_high)).c_str(),
                 behind == 0 ? "" : printed("%+.1f %%", 100 * behind).c_str(),
                 cost_text(report).c_str(), memory_text(report).c_str(),
                 to_text(plan.plan).c_str());
}

std::string own_text(const SearchResult& result) {
  if (!result.own) return "";
  const OwnPlan& own = *result.own;
  if (own.found) return line(result, *own.found, "yours");
  std::string text = "  yours " + to_text(result.questions.front().plan) + ": ";
  if (own.too_large)
    return text + "does not fit, " + own.too_large->name + " needs " +
           to_text(own.too_large->reserved) + " of " + to_text(own.too_large->capacity) + "\n";
  return text + "can't run, " + own.refused.front().path + " " + own.refused.front().message + "\n";
}

std::string plans_text(const SearchResult& result) {
  const double tokens = result.questions.front().run.tokens;
  const std::string of_tokens = (tokens > 0 ? number_text(tokens, 4) : "1e12") + " " +
                                counted_in(result.questions.front().model);
  std::string text = printed(kColumns, "", "GPUs", "step", "90 % interval", "", of_tokens.c_str(),
                             "memory", "plan");
  std::size_t more = 0;
  for (std::size_t i = 0; i < result.plans.size(); ++i) {
    const FoundPlan& plan = result.plans[i];
    if (plan.report)
      text += line(result, plan, i == 0 ? "1" : plan.tied ? "=" : "+");
    else
      ++more;
  }
  if (more > 0)
    text += "        and " + count(static_cast<std::int64_t>(more)) + " more within " +
            percent(result.within) + "; --top shows them\n";
  return text + own_text(result);
}

std::string marks_text(const SearchResult& result) {
  std::string days = result.value_per_day > Dollars(0)
                         ? "  Cost includes " + to_text(result.value_per_day) +
                               " per day of training in addition to the rent.\n"
                         : "";
  const auto tied = std::ranges::count_if(result.plans, &FoundPlan::tied);
  if (tied < 2) return days;
  return days + "  = statistically tied with the best: each is " + noun(result.goal) +
         " with a probability of at least 10 %.\n"
         "    To decide, run " +
         (tied == 2 ? "both" : "the first three") + " for 20 steps.\n";
}

std::string counts_text(const SearchResult& result) {
  const SearchCounts& counts = result.counts;
  std::string text =
      "  " + count(counts.plans) + " plans: " + count(counts.too_large) + " don't fit in memory, ";
  if (counts.bounded > 0)
    text +=
        count(counts.bounded) + " can't come within " + percent(result.within) + " of the best, ";
  text += count(counts.simulated) + " simulated";
  if (counts.failed > 0) text += ", " + count(counts.failed) + " can't be timed";
  if (counts.left > 0) text += ", " + count(counts.left) + " not simulated within the time limit";
  return text + ".\n";
}

/// What the certificate does not speak of.
std::string left_out(const OptionalSearchAxes& techniques) {
  std::string text;
  const auto add = [&](bool is_in, const char* what) {
    if (!is_in) text += (text.empty() ? "" : ", ") + std::string(what);
  };
  add(techniques.context_parallel, "context parallelism (cp)");
  add(techniques.shared_gradients, "zero_stage 2 and 3");
  add(techniques.split_backward, "zero-bubble schedules");
  return text.empty() ? "" : "  Not tried: " + text + ". --free includes them.\n";
}

/// Lists what no option makes the search vary.
std::string not_searched_text(const Scenario& scenario) {
  std::string text = "  Not tried, unless the scenario's plan sets them: ";
  for (const std::string_view field : fields_not_searched(scenario))
    text += std::string(field) + ", ";
  return text + "and recompute of single modules or layers.\n";
}

std::string certificate(const SearchResult& result) {
  const double best = result.plans.front().figure;
  if (!result.complete) {
    const double gain = 1 - result.least_left / best;
    return "  Time limit reached: " +
           (gain <= 0 ? "no remaining plan is " + noun(result.goal) + "."
                      : "plans that are at most " + percent(gain) + " " + noun(result.goal) +
                            " may remain.") +
           "\n";
  }
  if (result.plans.size() == 1)
    return "  No other plan is within " + percent(result.within) + " of the best.\n";
  return "  No plan other than these is within " + percent(result.within) + " of the best.\n";
}

std::string snippet(const Plan& plan) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  write_plan(json, plan);
  std::string text = json.text();
  while (!text.empty() && text.back() == '\n') text.pop_back();
  return "\"plan\": " + text;
}

void write_found(JsonWriter& json, const SearchResult& result, const FoundPlan& found) {
  json.begin_object();
  json.member("num_gpus", scenario_of(result, found).num_gpus);
  json.key("plan");
  write_plan(json, found.plan);
  json.member("step_time_s", found.step_time.value());
  if (!result.plans.empty())
    json.member("relative_to_best", found.figure / result.plans.front().figure - 1);
  json.member("bound_s", found.bound.step_time.value());
  json.member("bound_by", name_of(found.bound.line));
  if (found.report) {
    const Report& report = *found.report;
    const StageMemory& stage = report.memory[report.fullest_stage];
    json.member("tied", found.tied);
    json.member("probability_better", found.chance);
    json.member("step_time_low_s", report.step_time_low.value());
    json.member("step_time_high_s", report.step_time_high.value());
    json.member("reserved_memory_bytes", stage.reserved.value());
    json.member("memory_capacity_bytes", stage.capacity.value());
    json.member("fit", name_of(report.fit));
    json.member("rent_per_step_usd", report.rent_per_step.value());
    json.member("energy_per_step_j", report.energy_per_step.value());
    if (report.run && report.run->ends) {
      json.member("run_time_s", report.run->time.value());
      json.member("run_rent_usd", report.run->rent.value());
    }
  }
  json.end_object();
}

void write_own(JsonWriter& json, const SearchResult& result) {
  const OwnPlan& own = *result.own;
  json.key("own");
  if (own.found) return write_found(json, result, *own.found);
  json.begin_object();
  json.key("plan");
  write_plan(json, result.questions.front().plan);
  if (own.too_large) {
    json.member("reserved_memory_bytes", own.too_large->reserved.value());
    json.member("memory_capacity_bytes", own.too_large->capacity.value());
  }
  json.key("refused");
  json.begin_array();
  for (const Problem& problem : own.refused) json.value(problem.path + " " + problem.message);
  json.end_array();
  json.end_object();
}

}  // namespace

std::string certificate_text(const SearchResult& result) {
  return counts_text(result) + certificate(result) + left_out(result.techniques) +
         not_searched_text(result.questions.front());
}

std::string search_table(const SearchResult& result) {
  std::string text = headline(result);
  if (result.plans.empty()) return text + own_text(result) + counts_text(result);
  text += plans_text(result) + "\n" + marks_text(result) + certificate_text(result) + "\n";
  const FoundPlan& best = result.plans.front();
  return text + "  For the scenario" +
         (result.questions.size() > 1
              ? ", with \"num_gpus\": " + std::to_string(scenario_of(result, best).num_gpus)
              : "") +
         ":\n  " + snippet(best.plan) + "\n";
}

std::string why_text(const SearchResult& result, const SearchResult& why) {
  const SearchCounts& counts = why.counts;
  std::string text =
      counted(counts.plans, "plan") + (counts.plans == 1 ? " is" : " are") + " like that. ";
  if (why.plans.empty())
    return text + (counts.failed > 0 ? why.failure : "None of them fits in memory.") + "\n";
  const FoundPlan& best = why.plans.front();
  text += "The best takes " + to_text(best.step_time);
  if (!result.plans.empty()) {
    const double behind = best.figure / result.plans.front().figure - 1;
    text += behind <= 0 ? ", and no other plan is " + noun(result.goal)
                        : ", " + percent(behind) + " worse than the overall best";
  }
  return text + ":\n  " + to_text(best.plan) + "\n";
}

std::string search_csv(const SearchResult& result) {
  std::string text =
      "num_gpus,tp,pp,dp,cp,ep,virtual_stages,micro_batch_size,zero_stage,schedule,step_time_s,"
      "step_time_low_s,step_time_high_s,reserved_memory_bytes,rent_per_step_usd,plan\n";
  for (const FoundPlan& found : result.plans) {
    const Plan& plan = found.plan;
    std::vector<std::string> cells;
    for (const std::int64_t number :
         {plan.world_size(), plan.tp, plan.pp, plan.dp, plan.cp, plan.experts.ranks,
          plan.virtual_stages, plan.micro_batch_size, plan.zero_stage})
      cells.push_back(std::to_string(number));
    cells.insert(cells.end(), {plan.schedule, number_text(found.step_time.value())});
    if (const std::optional<Report>& report = found.report)
      cells.insert(
          cells.end(),
          {number_text(report->step_time_low.value()), number_text(report->step_time_high.value()),
           std::to_string(report->memory[report->fullest_stage].reserved.value()),
           number_text(report->rent_per_step.value())});
    else
      cells.resize(cells.size() + 4);
    cells.push_back(to_text(plan));
    text += csv_line(cells);
  }
  return text;
}

std::string search_json(const SearchResult& result) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.search/1");
  const Scenario& scenario = result.questions.front();
  json.member("scenario", scenario.name);
  json.member("model", scenario.model.name);
  json.member("topology", scenario.topology.name);
  json.member("stack", scenario.stack.name);
  json.member("goal", name_of(result.goal));
  if (result.value_per_day > Dollars(0))
    json.member("value_per_day_usd", result.value_per_day.value());
  json.member("within", result.within);
  json.member("complete", result.complete);
  if (!result.complete) json.member("least_left", result.least_left);
  json.key("counts");
  json.begin_object();
  json.member("plans", result.counts.plans);
  json.member("too_large", result.counts.too_large);
  json.member("bounded", result.counts.bounded);
  json.member("simulated", result.counts.simulated);
  json.member("failed", result.counts.failed);
  json.member("left", result.counts.left);
  json.end_object();
  json.key("plans");
  json.begin_array();
  for (const FoundPlan& plan : result.plans) write_found(json, result, plan);
  json.end_array();
  if (result.own) write_own(json, result);
  json.end_object();
  return json.text();
}

}  // namespace stepcast
