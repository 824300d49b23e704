#include "sim/apps/fit/validation/collective_validation.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <string>

#include "sim/apps/fit/validation/collective_samples.h"
#include "sim/apps/fit/validation/tables/data_tables.h"
#include "sim/apps/fit/validation/tables/kernel_rows.h"
#include "sim/apps/fit/validation/tables/row_library.h"
#include "sim/network/bench/collective_bench.h"

namespace stepcast {
namespace {

/// The network profiles that rows share, by the name of their system.
using SystemProfiles = std::map<std::string, NetworkProfile>;

RowAnswer answer_row(const CsvTable& table, const CsvRecord& record,
                     const std::map<std::string, CollectiveSystem>& systems,
                     CollectiveBenches& benches, SystemProfiles& profiles, const Library& library) {
  const CsvCells cells(table, record);
  RowAnswer answer;
  answer.id = cells.text("id");
  if (answer.id.empty()) answer.id = "line " + std::to_string(record.line);
  for (const char* label : {"system", "collective", "quality"})
    answer.labels.emplace_back(label, cells.text(label));
  const auto system = systems.find(cells.text("system"));
  if (system == systems.end()) {
    answer.skipped = "collective_systems.csv next to the table does not describe system \"" +
                     cells.text("system") + "\"";
    return answer;
  }
  const TimedCollective row = read_collective_row(cells, system->second);
  answer.skipped = row.skipped;
  if (!answer.skipped.empty()) return answer;
  answer.labels.emplace_back("size", size_class(row.size));
  answer.labels.emplace_back("network", system->second.network_profile);
  answer.measured_s = row.time_us * 1e-6;
  try {
    if (!profiles.contains(system->first))
      profiles[system->first] =
          for_generation(load_network_profile(system->second.network_profile, library),
                         system->second.topology.device.generation);
    const NetworkProfile& profile = profiles.at(system->first);
    const FlowPlan plan =
        benches.bench(system->second, row).plan(profile, Bytes(row.size), row.settings);
    answer.predicted_s = plan.uncontended.value();
    answer.grade = plan.grade;
    answer.relative_sigma = sigma_of(profile, name_of(row.op), Bytes(row.size));
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kUnsupported && error.kind() != ErrorKind::kIo) throw;
    answer.skipped = error.what();
  }
  return answer;
}

/// The size of an FP8 token, including one fp32 scale per 128 elements, divided by the size of a
/// BF16 token.
constexpr double kFp8TokenShare = (1 + 4.0 / 128) / 2;
constexpr std::int64_t kMaxDispatchNodes = 128;

/// Returns the time in seconds of an MoE dispatch or combine. `share` is the message size relative
/// to BF16. The intra-node and inter-node all-to-alls run concurrently.
double dispatch_time(const OperatorGraph& layer, OperatorRole role, double share,
                     const ExpertShape& place, const Fabric& fabric, const CostModel& costs) {
  const auto op = std::ranges::find(layer.operators, role, &Operator::role);
  STEPCAST_CHECK(op != layer.operators.end(), "an MoE layer on several ranks dispatches tokens");
  double seconds = 0;
  for (const SlotExchange& exchange : op->exchanges) {
    if (exchange.when != SlotExchange::When::kAmidForward) continue;
    const CollectiveBench bench(fabric,
                                exchange.over == "experts.near"
                                    ? first_gpus(fabric, place.near, place.near)
                                    : first_gpus(fabric, place.ranks / place.near, 1),
                                CollectiveKind::kAllToAll);
    const auto whole = static_cast<double>(layer.tensors[exchange.from.tensor].size().value());
    const Bytes size(static_cast<std::int64_t>(whole * share));
    seconds = std::max(seconds, bench.plan(costs.network(true), size, {}).uncontended.value());
  }
  for (const KernelCall& call : op->forward) seconds += costs.kernel(call.kernel).time.value();
  return seconds;
}

/// Fills in the measured and the predicted time. Throws Error for a row that cannot be predicted.
void predict_dispatch(const CsvCells& cells, RowLibrary& library, RowAnswer& answer) {
  const std::string gpu = cells.text("gpu");
  const CsvCells* const known = find_data_row("dispatch_clusters", gpu);
  const Cluster* const cluster = known ? library.cluster(known->text("topology")) : nullptr;
  if (!cluster) throw Error(ErrorKind::kUnsupported, "no cluster is known for GPU " + gpu);
  const auto microseconds = [&](const char* column) { return cells.number(column).value_or(0); };
  if (microseconds("dispatch_us") <= 0 || microseconds("combine_us") <= 0)
    throw Error(ErrorKind::kInput, "dispatch_us or combine_us was not published");
  const std::int64_t nodes = cells.integer("nodes").value_or(0);
  if (nodes < 1 || nodes > kMaxDispatchNodes)
    throw Error(ErrorKind::kInput,
                "nodes must be between 1 and " + std::to_string(kMaxDispatchNodes));

  const Topology& topology = cluster->topology;
  ExpertShape place{.ranks = nodes * known->integer("gpus_per_host").value()};
  place.near = std::min(place.ranks, topology.node.gpus);
  if (place.ranks % place.near != 0)
    throw Error(ErrorKind::kUnsupported, "the nodes fill more than one rack, the last one in part");
  const OperatorGraph layer = moe_layer_of(cells, cells.integer("tokens_per_gpu").value_or(0),
                                           Dtype::kBf16, place, place.ranks / place.near);
  const Fabric fabric(topology, place.ranks);
  const CostModel costs(topology.device, cluster->device_profile, cluster->network_profile, {},
                        Condition::kShortBenchmark);
  answer.measured_s = 1e-6 * (microseconds("dispatch_us") + microseconds("dispatch_notify_us") +
                              microseconds("combine_us") + microseconds("combine_notify_us"));
  answer.predicted_s =
      dispatch_time(layer, OperatorRole::kDispatch, kFp8TokenShare, place, fabric, costs) +
      dispatch_time(layer, OperatorRole::kCombine, 1, place, fabric, costs);
  answer.grade = Grade::kTransferred;
  answer.relative_sigma = cluster->network_profile.relative_sigma;
}

}  // namespace

std::vector<RowAnswer> answer_collectives(const CsvTable& table, const Library& library) {
  const std::filesystem::path beside =
      std::filesystem::path(table.file).parent_path() / "collective_systems.csv";
  std::map<std::string, CollectiveSystem> systems;
  if (std::filesystem::exists(beside))
    systems = read_collective_systems(read_csv_file(beside.string()));
  CollectiveBenches benches;
  SystemProfiles profiles;
  std::vector<RowAnswer> answers;
  for (const CsvRecord& record : table.records)
    answers.push_back(answer_row(table, record, systems, benches, profiles, library));
  return answers;
}

std::vector<RowAnswer> answer_dispatches(const CsvTable& table, const Library& library) {
  RowLibrary files(library);
  std::vector<RowAnswer> answers;
  for (const CsvRecord& record : table.records) {
    const CsvCells cells(table, record);
    RowAnswer& answer = answers.emplace_back();
    answer.id = "line " + std::to_string(record.line);
    for (const char* label : {"source", "gpu", "nodes", "sms"})
      answer.labels.emplace_back(label, cells.text(label));
    try {
      predict_dispatch(cells, files, answer);
    } catch (const Error& error) {
      if (error.kind() != ErrorKind::kInput && error.kind() != ErrorKind::kUnsupported) throw;
      answer.skipped = error.what();
      answer.faulty_file = error.problems().front().file;
    }
  }
  return answers;
}

}  // namespace stepcast
