#include "sim/validation/step_validation.h"

#include "sim/validation/tables/step_scenario.h"

namespace stepcast {
namespace {

RowAnswer answer_frame(const StepRow& row) {
  RowAnswer answer;
  answer.id = row.id;
  answer.labels = {{"framework", row.framework}, {"kind", row.kind},
                   {"cluster", row.cluster},     {"quality", row.quality},
                   {"source", row.source},       {"model", row.model},
                   {"precision", row.precision}, {"n_gpus", std::to_string(row.num_gpus)}};
  answer.ranking_group = choice_of(row);
  // Published single-node sweeps of this kind follow from one timing per cell by a schedule
  // formula: what they say of schedules is no evidence, so the cells are scored beside the rows.
  if (row.kind.starts_with("singlenode"))
    answer.cell = "hidden " + std::to_string(row.hidden_size.value_or(0)) + ", tp " +
                  std::to_string(row.tp.value_or(1)) + ", micro-batch " +
                  std::to_string(row.micro_batch_size.value_or(1));
  return answer;
}

PublishedRun step_run(const CsvTable& table, const CsvRecord& record, RowLibrary& files,
                      const std::string& stack) {
  StepRow row;
  try {
    row = read_step_row(table, record);
  } catch (const Error& error) {
    return unreadable_run(table, record, error);
  }
  return run_of(answer_frame(row), to_scenario(row, files, stack));
}

}  // namespace

std::vector<RowAnswer> answer_step_times(const CsvTable& table, const Library& library,
                                         const WorkerPoolOptions& pool, const std::string& stack) {
  RowLibrary files(library, folder_of(table));
  std::vector<PublishedRun> runs;
  for (const CsvRecord& record : table.records)
    runs.push_back(step_run(table, record, files, anchored(stack)));
  return predict_runs(std::move(runs), pool);
}

}  // namespace stepcast
