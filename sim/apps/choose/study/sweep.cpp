#include "sim/apps/choose/study/sweep.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <ranges>
#include <set>
#include <utility>

#include "sim/apps/choose/study/varied_networks.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/predict/result/money.h"
#include "sim/report/owned_cost.h"
#include "sim/report/report_json.h"
#include "sim/scenario/draft/rules.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// The fields that say what is trained. The others, such as the batch size, the precision and the
/// cluster, say how, so their rows can be compared per token.
constexpr std::string_view kFieldsOfWork =
    "scenario model teacher capture training.seq_len training.lengths training.too_long "
    "training.images training.objective training.adapters training.frozen run.tokens run.samples "
    "run.epochs";

/// Returns the reserved memory of the most loaded stage, minus the cached blocks that PyTorch's
/// allocator would release if memory ran short.
Bytes needed_bytes(const Report& report) {
  const StageMemory& stage = report.memory[report.fullest_stage];
  const bool holds_cache = report.fit != Fit::kDoesNotFit && !stage.releases_cache;
  return stage.reserved - (holds_cache ? stage.held - stage.allocated() : Bytes(0));
}

/// Lists a row's default plan, and its costs other than time: tight memory, traffic between sites,
/// and the staleness or load imbalance of parameter servers.
std::string row_remarks(const JobSweep& sweep, const Report& report) {
  std::vector<std::string> items;
  if (sweep.job_of && !sweep.is_plan_searched) items.push_back(report.facts->plan_summary);
  if (report.fit != Fit::kFits) items.push_back(fmt::format("memory: {}", name_of(report.fit)));
  if (report.sites)
    items.push_back(fmt::format("{} sent by a site in {}", to_text(report.sites->sent),
                                counted(report.sites->period, "step")));
  if (report.servers && report.servers->updates_per_s > 0)
    items.push_back(fmt::format("{:.3g} updates/s, staleness {:.3g}", report.servers->updates_per_s,
                                report.servers->staleness));
  else if (report.servers && report.servers->fullest > 1)
    items.push_back(
        fmt::format("most loaded server {:.3g} times the mean", report.servers->fullest));
  return fmt::to_string(fmt::join(items, ", "));
}

FabricCandidate network_of(const Scenario& scenario, const Report& report) {
  return {.name = "",
          .label = "",
          .topology = scenario.topology,
          .num_gpus = scenario.num_gpus,
          .plan = scenario.plan,
          .report = report,
          .scenario = std::make_shared<const Scenario>(scenario),
          .server_price_per_gpu = server_price_per_gpu(scenario.topology)};
}

/// Returns whether the answers show different work. No field shows that for a script's arguments.
bool shows_different_work(const JobSweep& sweep) {
  constexpr double kPadding = 0.01;  // Shards of a captured model are padded.
  // A script that pads to its longest sample has longer sequences in a larger batch. So lengths
  // count only at one batch size, unless the user has paired values.
  const bool has_pairs = std::ranges::any_of(sweep.fields, &TunedField::is_paired);
  std::map<double, double> lengths;
  const SweepRow* first = nullptr;
  for (const SweepRow& row : sweep.rows) {
    const std::optional<double> length = row.number("seq_len");
    if (!row.number("parameters")) continue;
    if (first == nullptr) first = &row;
    for (const char* const key : {"parameters", "trainable_parameters"})
      if (std::abs(*row.number(key) - *first->number(key)) > kPadding * *first->number(key))
        return true;
    const double batch = has_pairs ? 0 : row.number("global_batch_size").value_or(0);
    if (length && lengths.try_emplace(batch, *length).first->second != *length) return true;
  }
  return false;
}

/// Answers `row` with its job's plan, and returns its network. Throws the reason to refuse it.
FabricCandidate predict_row(const JobSweep& sweep, SweepRow& row, const Library& library,
                            bool may_replace_plan) try {
  const Scenario scenario =
      load_changed_scenario(sweep.jobs[row.job].scenario, library, row.all_changes);
  const Report report = predict(scenario).report;
  if (const StageMemory& stage = report.memory[report.fullest_stage];
      report.fit == Fit::kDoesNotFit)
    throw Error(ErrorKind::kInfeasible,
                fmt::format("does not fit in memory: {} needs {} of {}", stage.name,
                            to_text(stage.reserved), to_text(report.memory_capacity)));
  if (sweep.headroom > 0 && needed_share(report) > 1 - sweep.headroom)
    throw Error(ErrorKind::kInfeasible,
                fmt::format("leaves less than {:g} % of the memory free", 100 * sweep.headroom));
  row.answer = row_figures(sweep, scenario, report);
  return network_of(scenario, report);
} catch (const Error&) {
  if (!may_replace_plan || !replace_row_plan(sweep, row, library)) throw;
  return predict_row(sweep, row, library, false);
}

/// Adds the owned cost of each of `clusters` to its row, and a note that names the cheapest.
void add_owned_clusters(JobSweep& sweep, FabricComparison clusters) {
  sweep.compares_clusters = true;
  for (std::size_t i = 0; i < sweep.rows.size(); ++i) {
    const PricedFabric& cluster = clusters.fabrics[i];
    sweep.rows[i].answer->add({{"owned_cost_per_trillion_tokens_usd",
                                when(cluster.owned_cost > Dollars(0), cluster.owned_cost)},
                               noted(cluster.caveats())});
  }
  if (!clusters.cheapest_tokens || clusters.blocker() != nullptr) return;
  sweep.notes.push_back(assumption_note(
      "cheapest_cluster",
      fmt::format("Row {} has the lowest owned cost: whole nodes, their network and electricity, "
                  "over {:g} years.",
                  *clusters.cheapest_tokens + 1, kUsualOwnership.years)));
  sweep.fabrics = std::move(clusters);
}

}  // namespace

SweepRow JobSweep::row_with(TunedValues values) const {
  SweepRow row{.values = std::move(values)};
  if (job_of) row.job = job_of(row.values);
  for (std::size_t f = 0; f < fields.size(); ++f)
    if (const auto& names = fields[f].values; fields[f].name == kScenarioField)
      row.job = static_cast<std::size_t>(std::ranges::find(names, row.values[f]) - names.begin());
  return row;
}

ComparedKeys JobSweep::compared_keys() const {
  const auto rows_with = [&](const char* key) {
    return std::ranges::count_if(rows,
                                 [&](const SweepRow& row) { return row.number(key).has_value(); });
  };
  if (const auto runs = rows_with("run.time_s");
      runs > 0 && runs == rows_with("expected_step_time_s"))
    return {"run.time_s", "run.billed_usd", "run.energy_j", "run.owned_cost_usd", true};
  return {"time_per_trillion_tokens_s", "billed_per_trillion_tokens_usd",
          "energy_per_trillion_tokens_j", "owned_cost_per_trillion_tokens_usd"};
}

std::vector<std::string> take_scenarios(std::vector<TunedField>& fields, const std::string& own) {
  const auto field = std::ranges::find(fields, kScenarioField, &TunedField::name);
  if (field == fields.end() || field->is_range()) return {own};
  std::vector<std::string> scenarios = field->values;
  for (std::size_t i = 0; i < scenarios.size(); ++i)
    if (scenarios[i].starts_with('{')) field->values[i] = fmt::format("#{}", i + 1);
  return scenarios;
}

bool varies_work(const std::vector<TunedField>& fields) {
  for (const TunedField& field : fields)
    for (const std::string& work : split_at(kFieldsOfWork, " ")) {
      std::set<std::optional<std::string>> values;
      for (const std::string& value : field.values) {
        const Override one(field.name + "=" + value);
        values.insert(one.is_within(work) ? one.value : Draft(Changes{one.text()}).get(work));
      }
      if (values.size() > 1) return true;
    }
  return false;
}

void set_fields(const JobSweep& sweep, SweepRow& row, const Library& library, std::int64_t gpus) {
  const SweepJob& job = sweep.jobs[row.job];
  if (sweep.capture) {
    row.changes = sweep.capture(row);
  } else if (sweep.study) {
    for (std::size_t f = 0; f < sweep.fields.size(); ++f)
      if (sweep.fields[f].name != kScenarioField)
        row.changes.push_back(sweep.fields[f].name + "=" + row.values[f]);
  } else {
    VariedNetwork varied =
        varied_network({job.scenario, sweep.sets, gpus}, library, sweep.fields, row.values);
    row.changes = std::move(varied.changes);
    row.notes = std::move(varied.notes);
  }
  row.notes.insert(row.notes.begin(), job.notes.begin(), job.notes.end());
  row.all_changes = job.with_defaults
                        ? job.with_defaults(row.changes)
                        : with_implied_values(Draft(job.scenario, library), row.changes);
}

Figures row_figures(const JobSweep& sweep, const Scenario& scenario, const Report& report,
                    const std::vector<std::string>& settings) {
  const StepFacts& facts = *report.facts;
  const char* const key = facts.counts_tokens() ? "per_trillion_tokens" : "per_trillion_samples";
  const Figures trillion = {trillion_figures(scenario, report).at(key)};
  const double bills_network = billed_network_price(scenario) > DollarsPerHour{} ? 1 : 0;
  const Dollars network(trillion.at("network_usd").number().value_or(0) * bills_network);
  const Dollars billed = Dollars(trillion.at("rent_usd").number().value_or(0)) + network;
  if (facts.tokens == 0)
    throw Error(ErrorKind::kUnsupported,
                "the model's inputs do not show the batch size, so settings cannot be compared");
  if (sweep.goal == Goal::kRent && billed <= Dollars(0) && !sweep.study)
    throw Error(ErrorKind::kInput, scenario.file +
                                       ": --goal rent needs prices.price_per_gpu_hour, which "
                                       "neither the scenario nor its topology has");
  Figures figures = {
      {"model", facts.model},
      {"parameters", facts.parameters},
      {"trainable_parameters", facts.trainable_parameters},
      {"global_batch_size", when(facts.global_batch_size > 0, facts.global_batch_size)},
      {"seq_len", when(facts.counts_tokens() && facts.seq_len > 0, facts.seq_len)},
      {"unit", when(!facts.counts_tokens(), facts.unit)},
      job_figures(scenario, report),
      {"time_per_trillion_tokens_s", trillion.at("time_s")},
      {"rent_per_trillion_tokens_usd", trillion.at("rent_usd")},
      {"network_per_trillion_tokens_usd", when(network > Dollars(0), network)},
      {"billed_per_trillion_tokens_usd", when(billed > Dollars(0), billed)},
      {"owned_cost_per_trillion_tokens_usd", trillion.at("owned_cost_usd")},
      {"energy_per_trillion_tokens_j", trillion.at("energy_j")},
      {"needed_bytes", needed_bytes(report)},
      {"sent_per_period_bytes", report.sites ? report.sites->sent : Datum()},
      {"staleness", report.servers ? report.servers->staleness : Datum()},
      {"remarks", unless_empty(row_remarks(sweep, report))},
      scenario.recorded ? Figures{{"plan_text", facts.plan}} : plan_figures(scenario.plan),
      {"plan_summary", facts.plan_summary},
      {"settings", when(!settings.empty(), settings)}};
  if (report.run && report.run->ends && billed > Dollars(0))
    figures.add("run",
                Figures{{"billed_usd", report.run->rent + report.run->network * bills_network}});
  // These sweeps have no comparison of networks, so each row states its network's price.
  if (!sweep.study && (sweep.is_plan_searched || varies_work(sweep.fields)) &&
      report.num_nodes > 1 && std::ranges::any_of(sweep.fields, is_network_field) &&
      !std::ranges::all_of(sweep.fields, is_network_field)) {
    const PricedFabric fabric = priced_fabric(network_of(scenario, report));
    figures.add({{"network_price_usd", fabric.network_price}, noted(fabric.caveats())});
  }
  return figures;
}

void choose_row(JobSweep& sweep) {
  sweep.has_different_jobs = varies_work(sweep.fields) || shows_different_work(sweep);
  if (sweep.has_different_jobs || sweep.study) return;
  const ComparedKeys keys = sweep.compared_keys();
  const std::string& key = keys.of(sweep.goal);
  const auto runs = [&](const SweepRow& row) {
    return row.number(key) &&
           !std::ranges::count(row.answer->notes, "framework_cannot_run", &Note::code);
  };
  const bool any_runs = std::ranges::any_of(sweep.rows, runs);
  const std::vector<double> figures = list_of(sweep.rows, [&](const SweepRow& row) {
    return runs(row) != any_runs ? HUGE_VAL : row.number(key).value_or(HUGE_VAL);
  });
  const auto best = std::ranges::min_element(figures);
  const auto beats = [&](std::size_t a, std::size_t b) {
    bool by_margin = false;
    for (const std::string& merit : {key, keys.time, keys.rent}) {
      const double own = sweep.rows[a].number(merit).value_or(0);
      const double other = sweep.rows[b].number(merit).value_or(0);
      if (own > other) return false;
      by_margin |= own * (1 + sweep.within) < other;
    }
    return by_margin && figures[a] <= figures[b];
  };
  const auto all = std::views::iota(0UZ, figures.size());
  sweep.best = best - figures.begin();
  sweep.chosen = *std::ranges::find_if(all, [&](std::size_t row) {
    return figures[row] <= *best * (1 + sweep.within) &&
           std::ranges::none_of(all, [&](std::size_t other) { return beats(other, row); });
  });
}

void predict_rows(JobSweep& sweep, const Library& library) {
  if (!sweep.capture && std::ranges::count(sweep.fields, "learning_rate", &TunedField::name) > 0)
    throw Error(ErrorKind::kUsage,
                "--vary learning_rate: step time does not depend on the learning rate; use "
                "--live to train with each value");
  if (sweep.rows.empty())
    for (TunedValues& values : all_combinations(sweep.fields))
      sweep.rows.push_back(sweep.row_with(std::move(values)));
  std::vector<Error> errors;
  std::vector<FabricCandidate> networks;
  for (SweepRow& row : sweep.rows) {
    if (sweep.progress) sweep.progress(networks.size(), sweep.rows.size());
    try {
      set_fields(sweep, row, library);
      networks.push_back(predict_row(sweep, row, library, sweep.jobs[row.job].has_default_plan));
    } catch (const Error& error) {
      networks.push_back({.name = "", .label = "", .refused = variant_refusal(error)});
      row.answer = Figures{{"refused", networks.back().refused}};
      errors.push_back(error);
    }
    networks.back().changes = row.changes;
    networks.back().notes = row.notes;
  }
  if (errors.size() == sweep.rows.size()) throw Error(errors.front());
  choose_row(sweep);
  if (sweep.capture || sweep.has_different_jobs) return;
  const auto priced = [&] {
    return compare_networks(networks, sweep.fields, list_of(sweep.rows, &SweepRow::values), {});
  };
  if (are_clusters_to_buy(networks)) return add_owned_clusters(sweep, priced());
  if (!differ_in_network_alone(networks)) return;
  FabricComparison fabrics = priced();
  if (fabrics.blocker() == nullptr) {
    sweep.fabrics = std::move(fabrics);
    return;
  }
  // No network has a price that could decide, so the goal does.
  for (std::size_t i = 0; i < sweep.rows.size(); ++i)
    sweep.rows[i].answer->add({noted(fabrics.fabrics[i].caveats())});
}

double needed_share(const Report& report) {
  return needed_bytes(report) / report.memory[report.fullest_stage].capacity;
}

Goal goal_named(const std::string& name) {
  for (const Goal goal : {Goal::kRent, Goal::kEnergy})
    if (name == name_of(goal)) return goal;
  return Goal::kTime;
}

}  // namespace stepcast
