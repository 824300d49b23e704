#include "sim/apps/fit/validation/validate.h"

#include <algorithm>
#include <array>
#include <span>

#include "sim/apps/fit/validation/collective_validation.h"
#include "sim/apps/fit/validation/kernel_validation.h"
#include "sim/apps/fit/validation/scenario_folder.h"
#include "sim/apps/fit/validation/tables/finetune_scenario.h"
#include "sim/apps/fit/validation/tables/step_row.h"
#include "sim/apps/fit/validation/tables/step_scenario.h"
#include "sim/apps/fit/validation/tables/throughput_scenario.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::string_view kCollectiveColumns[] = {"collective", "n_gpus", "size_bytes", "time_us"};
constexpr std::string_view kDispatchColumns[] = {"gpu",         "nodes",       "tokens_per_gpu",
                                                 "hidden_size", "num_experts", "experts_per_token",
                                                 "dispatch_us", "combine_us"};
constexpr std::string_view kExpertColumns[] = {"gpu",
                                               "dtype",
                                               "tokens",
                                               "hidden_size",
                                               "moe_ffn_hidden_size",
                                               "num_experts",
                                               "experts_per_token",
                                               "time_us"};
constexpr std::string_view kGemmColumns[] = {"gpu", "dtype", "m", "n", "k", "time_us"};
constexpr std::string_view kAttentionColumns[] = {"gpu",      "dtype", "heads",  "seq",
                                                  "head_dim", "pass",  "time_us"};
constexpr std::string_view kMemoryOpColumns[] = {"gpu", "op", "dtype", "elements_shape", "time_us"};
constexpr std::string_view kConvolutionColumns[] = {"gpu", "dtype", "c_in", "c_out", "time_us"};
constexpr std::string_view kLinearAttentionColumns[] = {"gpu", "kernel", "seq", "value_heads",
                                                        "time_us"};
constexpr std::string_view kSparseAttentionColumns[] = {"gpu", "kernel", "seq", "top_k", "time_us"};
constexpr std::string_view kMiscellaneousColumns[] = {"gpu", "quantity", "value", "unit"};

struct LedgerInfo {
  LedgerKind kind;
  std::string_view name;
  std::span<const std::string_view> columns;  ///< that tell it from the others
  std::optional<KernelTable> kernels = {};
};

/// The first row whose columns are all there wins.
constexpr auto kLedgers = std::to_array<LedgerInfo>({
    {LedgerKind::kStepTimes, "step_times", kStepColumns},
    {LedgerKind::kStepTimes, "step_times", kStepColumnsByModel},
    {LedgerKind::kFinetuning, "finetune", kFinetuneColumns},
    {LedgerKind::kDataParallel, "data_parallel", kThroughputColumns},
    {LedgerKind::kCollectives, "collectives", kCollectiveColumns},
    {LedgerKind::kDispatches, "deepep", kDispatchColumns},
    {LedgerKind::kExperts, "experts", kExpertColumns, KernelTable::kExperts},
    {LedgerKind::kGemm, "gemm", kGemmColumns, KernelTable::kGemm},
    {LedgerKind::kAttention, "attention", kAttentionColumns, KernelTable::kAttention},
    {LedgerKind::kMemoryOps, "memory_ops", kMemoryOpColumns, KernelTable::kMemoryOps},
    {LedgerKind::kConvolutions, "conv", kConvolutionColumns, KernelTable::kConvolutions},
    {LedgerKind::kLinearAttention, "linear_attention", kLinearAttentionColumns,
     KernelTable::kLinearAttention},
    {LedgerKind::kSparseAttention, "sparse_attention", kSparseAttentionColumns,
     KernelTable::kSparseAttention},
    {LedgerKind::kMiscellaneous, "misc", kMiscellaneousColumns},
});

/// "; it lacks num_layers, hidden_size to be one of step_times": of the table that most columns
/// there belong to. Empty when there is none.
std::string nearest_text(const CsvTable& table) {
  std::string text;
  std::size_t most = 0;
  for (const LedgerInfo& row : kLedgers) {
    const std::vector<std::string> missing = table.missing_columns(row.columns);
    if (row.columns.size() - missing.size() <= most) continue;
    most = row.columns.size() - missing.size();
    text = "; it lacks";
    for (const std::string& name : missing) text += (name == missing[0] ? " " : ", ") + name;
    text += " to be one of " + std::string(row.name);
  }
  return text;
}

Error header_error(const CsvTable& table, std::string message) {
  return Error(ErrorKind::kInput, {{.file = table.file, .line = 1, .message = std::move(message)}});
}

std::vector<RowAnswer> answer(LedgerKind kind, const CsvTable& table, const Library& library,
                              const ValidateOptions& options) {
  if (const auto kernels = std::ranges::find(kLedgers, kind, &LedgerInfo::kind)->kernels)
    return answer_kernels(*kernels, table, library);
  if (kind == LedgerKind::kDispatches) return answer_dispatches(table, library);
  if (kind == LedgerKind::kCollectives) return answer_collectives(table, library);
  if (kind != LedgerKind::kMiscellaneous)
    return predict_runs(table_runs(kind, table, library, options.stack), options.pool);
  std::vector<RowAnswer> answers;
  for (const CsvRecord& record : table.records) {
    RowAnswer& row = answers.emplace_back();
    row.id = CsvCells(table, record).text("id");
    if (row.id.empty()) row.id = "line " + std::to_string(record.line);
    row.skipped = "quantities other than kernel times are not predicted";
  }
  return answers;
}

std::vector<Note> phrase_warnings(LedgerKind kind, const CsvTable& table) {
  PhraseWarnings warnings;
  for (const CsvRecord& record : table.records) {
    try {
      if (kind == LedgerKind::kStepTimes) warnings.add(read_step_row(table, record));
      if (kind == LedgerKind::kFinetuning) warnings.add(read_finetune_row(table, record).step);
    } catch (const Error&) {
      continue;  // The row's answer reports the error.
    }
  }
  return warnings.notes();
}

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

std::string_view name_of(LedgerKind kind) {
  return std::ranges::find(kLedgers, kind, &LedgerInfo::kind)->name;
}

LedgerKind recognise(const CsvTable& table) {
  std::string known;
  for (const LedgerInfo& row : kLedgers) {
    if (table.missing_columns(row.columns).empty()) return row.kind;
    if (!known.ends_with(row.name)) known += (known.empty() ? "" : ", ") + std::string(row.name);
  }
  throw header_error(table, "the header matches no known measurement table" + nearest_text(table) +
                                "; known: " + known +
                                " (columns in tools/manual/measurement-tables.md; `stepcast fit "
                                "--template FILE` writes a table of step times)");
}

void require_step_times(const CsvTable& table) {
  const LedgerKind kind = recognise(table);
  if (kind == LedgerKind::kStepTimes) return;
  throw header_error(table, "the header is that of a table of " + std::string(name_of(kind)) +
                                ", but a table of step_times is needed (columns "
                                "in tools/manual/measurement-tables.md)");
}

Validation validate(const std::string& file, const Library& library,
                    const ValidateOptions& options) {
  if (holds_scenarios(file))
    return sum_up("scenarios",
                  predict_runs(folder_runs(file, library, options.stack), options.pool),
                  options.by);
  const CsvTable table = read_csv_file(file);
  const LedgerKind kind = recognise(table);
  if (table.records.empty())
    throw header_error(table,
                       "the table has a header and no rows; add a line for each measurement");
  Validation validation =
      sum_up(std::string(name_of(kind)), answer(kind, table, library, options), options.by);
  if (kind == LedgerKind::kStepTimes) validation.notes = columns_without_effect(table);
  validation.warnings = phrase_warnings(kind, table);
  return validation;
}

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
