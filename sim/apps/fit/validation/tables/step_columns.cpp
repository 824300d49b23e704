#include "sim/apps/fit/validation/tables/step_columns.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <sstream>
#include <string_view>
#include <utility>

#include "sim/base/nearest_name.h"

namespace stepcast {
namespace {

/// Returns the columns that tools/manual/measurement-tables.md documents: those that
/// read_step_row() reads, and those that only describe the row.
const std::vector<std::string>& known_columns() {
  static const std::vector<std::string> names = [] {
    std::istringstream words(
        "id kind quality framework cluster n_gpus source notes model num_layers "
        "hidden_size num_heads num_kv_heads ffn_hidden_size gated_mlp vocab_size "
        "tied_embeddings num_experts experts_per_token moe_ffn_hidden_size "
        "dense_layers seq_len precision dp tp pp vp cp ep sequence_parallel sharding "
        "shard_group micro_batch_size global_batch_size schedule recompute step_time_s "
        "peak_memory_gb memory_kind reserved_memory_gb outcome gpus_per_node release attention "
        "overlap scatter_gather_p2p head_dim mtp_num_layers cp_exchange capacity_factor "
        "ddp_bucket_mb");
    return std::vector<std::string>(std::istream_iterator<std::string>(words), {});
  }();
  return names;
}

/// Maps names used by other programs and by scenario files to the matching column, for "did you
/// mean" suggestions. These names differ too much for the spelling check to find them.
constexpr std::pair<std::string_view, std::string_view> kOtherNames[] = {
    {"zero_stage", "sharding"},
    {"zero", "sharding"},
    {"micro_batch", "micro_batch_size"},
    {"mbs", "micro_batch_size"},
    {"gbs", "global_batch_size"},
    {"global_batch", "global_batch_size"},
    {"batch_size", "global_batch_size"},
    {"virtual_stages", "vp"},
    {"vpp", "vp"},
    {"gpus", "n_gpus"},
    {"num_gpus", "n_gpus"},
    {"seq_length", "seq_len"},
    {"sequence_length", "seq_len"},
    {"dtype", "precision"},
    {"activation_checkpointing", "recompute"},
    {"layers", "num_layers"},
    {"heads", "num_heads"},
    {"step_time", "step_time_s"},
};

}  // namespace

std::vector<Note> columns_without_effect(const CsvTable& table) {
  std::vector<Note> notes;
  for (const std::string& column : table.header) {
    if (column.empty() || std::ranges::find(known_columns(), column) != known_columns().end())
      continue;
    const auto other = std::ranges::find(kOtherNames, column,
                                         &std::pair<std::string_view, std::string_view>::first);
    const std::optional<std::string> meant = other != std::end(kOtherNames)
                                                 ? std::string(other->second)
                                                 : nearest_name(column, known_columns());
    notes.push_back(
        warning_note("ignored_column", "column \"" + column + "\" is ignored" +
                                           (meant ? ", did you mean \"" + *meant + "\"?" : "")));
  }
  return notes;
}

}  // namespace stepcast
