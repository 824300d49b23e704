#include "sim/apps/fit/validation/validate.h"

#include <algorithm>
#include <array>
#include <span>

#include "sim/apps/fit/validation/collective_validation.h"
#include "sim/apps/fit/validation/kernel_validation.h"
#include "sim/apps/fit/validation/scenario_folder.h"
#include "sim/apps/fit/validation/table_runs.h"
#include "sim/apps/fit/validation/tables/finetune_scenario.h"
#include "sim/apps/fit/validation/tables/step_notes.h"
#include "sim/apps/fit/validation/tables/step_row.h"
#include "sim/apps/fit/validation/tables/throughput_scenario.h"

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

}  // namespace stepcast
