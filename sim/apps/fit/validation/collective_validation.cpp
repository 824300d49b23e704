#include "sim/apps/fit/validation/collective_validation.h"

#include <filesystem>
#include <map>

#include "sim/apps/fit/validation/collective_samples.h"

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

}  // namespace stepcast
