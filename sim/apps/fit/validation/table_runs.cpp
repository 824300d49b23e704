#include "sim/apps/fit/validation/table_runs.h"

#include "sim/apps/fit/validation/tables/finetune_scenario.h"
#include "sim/apps/fit/validation/tables/step_scenario.h"
#include "sim/apps/fit/validation/tables/throughput_scenario.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// Returns the id and the labels of a StepRow or a ThroughputRow.
template <typename TableRow>
RowAnswer labeled_answer(const TableRow& row) {
  RowAnswer answer;
  answer.id = row.id;
  answer.labels = {{"framework", row.framework}, {"kind", row.kind},
                   {"cluster", row.cluster},     {"quality", row.quality},
                   {"source", row.source},       {"model", row.model},
                   {"precision", row.precision}, {"n_gpus", std::to_string(row.num_gpus)}};
  return answer;
}

RowAnswer answer_frame(const StepRow& row) {
  RowAnswer answer = labeled_answer(row);
  answer.ranking_group = choice_of(row);
  // The publishers of these single-node sweeps timed each combination of sizes (a "cell") only
  // once, and computed the rows from that timing with a formula for the pipeline schedule. Rows of
  // one cell are therefore not independent measurements, so errors are also reported per cell.
  if (row.kind.starts_with("singlenode"))
    answer.cell = "hidden " + std::to_string(row.hidden_size.value_or(0)) + ", tp " +
                  std::to_string(row.tp.value_or(1)) + ", micro-batch " +
                  std::to_string(row.micro_batch_size.value_or(1));
  return answer;
}

/// Returns the label by which memory errors are grouped, such as "allocated, sharded": the memory
/// metric that was measured, and whether the model was sharded. Returns "" if the row has no
/// measurement of a known metric.
std::string memory_label(const StepRow& row) {
  if (!row.peak_memory_gb || row.memory_kind == MemoryKind::kUnstated) return "";
  const char* const layout = row.num_gpus == 1                       ? ", one GPU"
                             : is_one_of(row.sharding, {"", "none"}) ? ", unsharded"
                                                                     : ", sharded";
  return std::string(kMemoryKindNames[static_cast<std::size_t>(row.memory_kind)]) + layout;
}

RowAnswer finetune_frame(const FinetuneRow& row) {
  const StepRow& step = row.step;
  RowAnswer answer;
  answer.id = step.id;
  answer.labels = {{"framework", step.framework},
                   {"method", row.method},
                   {"kernels", row.kernels},
                   {"gpu", row.gpu},
                   {"quality", step.quality},
                   {"source", step.source},
                   {"model", step.model},
                   {"precision", step.precision},
                   {"sharding", step.sharding},
                   {"batching", row.batching},
                   {"n_gpus", std::to_string(step.num_gpus)},
                   {"memory", memory_label(step)}};
  return answer;
}

RowAnswer throughput_frame(const ThroughputRow& row) {
  RowAnswer answer = labeled_answer(row);
  answer.scaling_group = scaling_group_of(row);
  answer.num_gpus = row.num_gpus;
  return answer;
}

/// Parses each record with `read_row` and converts it with `to_run`. A record that fails to parse
/// becomes a skipped run.
template <typename ReadRow, typename ToRun>
std::vector<PublishedRun> runs_of_rows(const CsvTable& table, ReadRow read_row, ToRun to_run) {
  std::vector<PublishedRun> runs;
  for (const CsvRecord& record : table.records) {
    decltype(read_row(table, record)) row;
    try {
      row = read_row(table, record);
    } catch (const Error& error) {
      runs.push_back(unreadable_run(table, record, error));
      continue;
    }
    runs.push_back(to_run(row));
  }
  return runs;
}

}  // namespace

std::vector<PublishedRun> table_runs(LedgerKind kind, const CsvTable& table, const Library& library,
                                     const std::string& stack) {
  RowLibrary files(library, folder_of(table));
  const std::string own = anchored(stack, library);
  if (kind == LedgerKind::kStepTimes)
    return runs_of_rows(table, read_step_row, [&](const StepRow& row) {
      return run_of(answer_frame(row), to_scenario(row, files, own));
    });
  if (kind == LedgerKind::kFinetuning) {
    const GpuMachines machines(library);
    return runs_of_rows(table, read_finetune_row, [&](const FinetuneRow& row) {
      return run_of(finetune_frame(row), to_scenario(row, machines, files, own));
    });
  }
  STEPCAST_CHECK(kind == LedgerKind::kDataParallel, "this table has no training runs");
  return runs_of_rows(table, read_throughput_row, [&](const ThroughputRow& row) {
    PublishedRun run = run_of(throughput_frame(row), to_scenario(row, files, own));
    if (run.scenario)
      run.answer.samples = run.scenario->published.step_time.value() * row.samples_per_s;
    return run;
  });
}

}  // namespace stepcast
