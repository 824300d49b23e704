#include "sim/apps/fit/validation/tables/step_row.h"

#include <algorithm>

#include "sim/apps/fit/validation/tables/step_notes.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

[[noreturn]] void reject(const CsvTable& table, const CsvRecord& record, std::string column,
                         std::string message) {
  throw Error(ErrorKind::kInput, {Problem{.file = table.file,
                                          .line = record.line,
                                          .path = std::move(column),
                                          .message = std::move(message)}});
}

MemoryKind read_memory_kind(const CsvTable& table, const CsvRecord& record,
                            const std::string& cell) {
  if (cell.empty() || cell == "unknown") return MemoryKind::kUnstated;
  // Treat PyTorch's "active" memory as allocated memory. It differs only by freed tensors that
  // another stream still reads.
  if (cell == "active") return MemoryKind::kAllocated;
  // "capacity" means that the source reports this run as the largest that fits on a GPU, and the
  // row's memory value is that GPU's capacity. Treat the value as the total device memory in use.
  if (cell == "capacity") return MemoryKind::kDevice;
  const auto* const found = std::ranges::find(kMemoryKindNames, cell);
  if (found != std::end(kMemoryKindNames)) return static_cast<MemoryKind>(found - kMemoryKindNames);
  reject(table, record, "memory_kind",
         "= \"" + cell + "\" must be static, allocated, reserved, device, or empty");
}

bool read_outcome(const CsvTable& table, const CsvRecord& record, const std::string& cell) {
  if (cell == "oom") return true;
  if (cell == "ok" || cell.empty()) return false;
  reject(table, record, "outcome", "= \"" + cell + "\" must be ok or oom");
}

std::optional<double> read_gigabytes(const CsvTable& table, const CsvRecord& record,
                                     const char* column) {
  const CsvCells cells(table, record);
  const std::optional<double> size = cells.number(column);
  if (!size || (*size >= 0 && *size <= 1e6)) return size;
  reject(table, record, column, "= " + cells.text(column) + " must be a size in GB, from 0 to 1e6");
}

/// Reads `num_kv_heads`: a number in any form that spreadsheets write, or a kind of attention
/// ("mla").
std::string read_kv_heads(const CsvCells& cells) {
  std::string cell = cells.text("num_kv_heads");
  if (cell.empty() || cell[0] < '0' || cell[0] > '9') return cell;
  return std::to_string(*cells.integer("num_kv_heads"));
}

void read_model_cells(const CsvCells& cells, StepRow& row) {
  row.model = cells.text("model");
  row.num_layers = cells.integer("num_layers");
  row.hidden_size = cells.integer("hidden_size");
  row.num_heads = cells.integer("num_heads");
  row.num_kv_heads = read_kv_heads(cells);
  row.ffn_hidden_size = cells.integer("ffn_hidden_size");
  row.gated_mlp = cells.flag("gated_mlp");
  row.vocab_size = cells.integer("vocab_size");
  row.tied_embeddings = cells.flag("tied_embeddings");
  row.num_experts = cells.integer("num_experts");
  row.experts_per_token = cells.integer("experts_per_token");
  row.moe_ffn_hidden_size = cells.integer("moe_ffn_hidden_size");
  row.dense_layers = cells.integer("dense_layers");
  row.head_dim = cells.integer("head_dim");
  row.mtp_num_layers = cells.integer("mtp_num_layers");
  row.seq_len = cells.integer("seq_len");
  row.precision = cells.keyword("precision");
}

void read_plan_cells(const CsvCells& cells, StepRow& row) {
  row.dp = cells.integer("dp");
  row.tp = cells.integer("tp");
  row.pp = cells.integer("pp");
  row.vp = cells.integer("vp");
  row.cp = cells.integer("cp");
  row.ep = cells.integer("ep");
  row.sequence_parallel = cells.flag("sequence_parallel");
  row.sharding = cells.keyword("sharding");
  row.shard_group = cells.integer("shard_group");
  row.micro_batch_size = cells.integer("micro_batch_size");
  row.global_batch_size = cells.integer("global_batch_size");
  row.schedule = cells.keyword("schedule");
  row.recompute = cells.keyword("recompute");
  row.cp_exchange = cells.keyword("cp_exchange");
  row.capacity_factor = cells.number("capacity_factor");
  row.ddp_bucket_mb = cells.number("ddp_bucket_mb");
  row.gpus_per_node = cells.integer("gpus_per_node");
}

void read_software_cells(const CsvTable& table, const CsvRecord& record, StepRow& row) {
  const CsvCells cells(table, record);
  row.attention = cells.keyword("attention");
  row.overlap = cells.keyword("overlap");
  row.scatter_gather_p2p = cells.flag("scatter_gather_p2p");
  // Restore the two decimals of a release such as "25.10", which spreadsheets turn into "25.1" or
  // "25,1".
  const std::optional<double> release = cells.number("release");
  if (!release) return;
  row.release = printed("%05.2f", *release);
  if (!is_release(row.release))
    reject(table, record, "release",
           "= " + cells.text("release") + " must be a year and a month, such as 26.04");
}

}  // namespace

bool is_release(std::string_view text) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  return text.size() == 5 && text[2] == '.' && std::ranges::count_if(text, is_digit) == 4 &&
         text.substr(3) >= "01" && text.substr(3) <= "12";
}

std::string choice_of(const StepRow& row) {
  std::string model = row.model;
  if (model.empty())
    for (const auto& size : {row.num_layers, row.hidden_size, row.ffn_hidden_size, row.num_experts})
      model += std::to_string(size.value_or(0)) + " ";
  return model + "|" + row.cluster + "|" + std::to_string(row.num_gpus);
}

double tokens_of(const StepRow& row) {
  return static_cast<double>(row.global_batch_size.value_or(1)) *
         static_cast<double>(row.seq_len.value_or(1));
}

StepRow read_step_row(const CsvTable& table, const CsvRecord& record) {
  const CsvCells cells(table, record);
  StepRow row;
  row.line = record.line;
  row.id = cells.text("id");
  row.kind = cells.text("kind");
  row.quality = cells.text("quality");
  row.framework = cells.text("framework");
  row.cluster = cells.text("cluster");
  row.source = cells.text("source");
  row.notes = cells.text("notes");
  row.num_gpus = cells.integer("n_gpus").value_or(0);
  read_model_cells(cells, row);
  read_plan_cells(cells, row);
  read_software_cells(table, record, row);
  fill_cells_from_notes(row);
  row.step_time_s = cells.number("step_time_s");
  if (row.step_time_s && *row.step_time_s <= 0)
    reject(table, record, "step_time_s", "= " + cells.text("step_time_s") + " must be positive");
  row.peak_memory_gb = read_gigabytes(table, record, "peak_memory_gb");
  row.reserved_memory_gb = read_gigabytes(table, record, "reserved_memory_gb");
  row.memory_kind = read_memory_kind(table, record, cells.keyword("memory_kind"));
  row.out_of_memory = read_outcome(table, record, cells.keyword("outcome"));
  return row;
}

}  // namespace stepcast
