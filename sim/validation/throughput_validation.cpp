#include "sim/validation/throughput_validation.h"

#include "sim/validation/tables/throughput_scenario.h"

namespace stepcast {
namespace {

RowAnswer throughput_frame(const ThroughputRow& row) {
  RowAnswer answer;
  answer.id = row.id;
  answer.labels = {{"framework", row.framework}, {"kind", row.kind},
                   {"cluster", row.cluster},     {"quality", row.quality},
                   {"source", row.source},       {"model", row.model},
                   {"precision", row.precision}, {"n_gpus", std::to_string(row.num_gpus)}};
  answer.scaling_group = scaling_group_of(row);
  answer.num_gpus = row.num_gpus;
  return answer;
}

PublishedRun throughput_run(const CsvTable& table, const CsvRecord& record, RowLibrary& files,
                            const std::string& stack) {
  ThroughputRow row;
  try {
    row = read_throughput_row(table, record);
  } catch (const Error& error) {
    return unreadable_run(table, record, error);
  }
  PublishedRun run = run_of(throughput_frame(row), to_scenario(row, files, stack));
  if (run.scenario)
    run.answer.samples = run.scenario->published.step_time.value() * row.samples_per_s;
  return run;
}

}  // namespace

std::vector<RowAnswer> answer_throughputs(const CsvTable& table, const Library& library,
                                          const WorkerPoolOptions& pool, const std::string& stack) {
  RowLibrary files(library, folder_of(table));
  std::vector<PublishedRun> runs;
  for (const CsvRecord& record : table.records)
    runs.push_back(throughput_run(table, record, files, anchored(stack)));
  return predict_runs(std::move(runs), pool);
}

}  // namespace stepcast
