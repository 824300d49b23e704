#include "sim/apps/fit/validation/tables/step_cells.h"

#include <algorithm>
#include <array>

#include "sim/base/words.h"
#include "sim/plan/schedules/schedules.h"

namespace stepcast {
namespace {

/// Maps published pipeline schedule names to stepcast's. The zero-bubble schedules ZB-1p and ZB-2p
/// come from a search that is limited to one and two times the memory of 1F1B, respectively. They
/// are modeled as ZB-H1 and ZB-H2, which have the same bubbles (Qi et al. 2024, table 2). ZB-2p* is
/// ZB-2p with half the microbatch size.
constexpr PublishedSchedule kPublishedSchedules[] = {
    {"", "one_f_one_b"},    {"unknown", "one_f_one_b"}, {"1f1b", "one_f_one_b"},
    {"zb-1p", "zb_h1"},     {"zb-2p", "zb_h2", true},   {"zb-2p*", "zb_h2", true},
    {"zb-v", "zb_v", true},
};

}  // namespace

const Precision* precision_of(const std::string& name) {
  const auto row = std::ranges::find(precisions(), name, &Precision::name);
  return row == precisions().end() ? nullptr : &*row;
}

std::optional<std::int64_t> zero_stage_of(const std::string& sharding) {
  constexpr std::array<std::string_view, 4> kStages = {"none", "zero1", "zero2", "zero3"};
  if (sharding.empty()) return 0;
  if (sharding == "hsdp") return 3;
  const auto found = std::ranges::find(kStages, sharding);
  if (found == kStages.end()) return std::nullopt;
  return found - kStages.begin();
}

std::optional<RecomputeChoice> recompute_of(const std::string& text) {
  if (is_one_of(text, {"", "unknown"})) return RecomputeChoice{};
  if (text == "selective-per-op") return read_recompute("by_operator");
  if (text == "selective-layers") return read_recompute("every 2");
  return text == "to_fit" ? std::nullopt : read_recompute(text);
}

bool is_interleaved(const std::string& schedule) {
  return is_one_of(schedule, {"interleaved", "interleaved_1f1b", "1f1b-i"});
}

const PublishedSchedule* find_published(const std::string& name) {
  const auto* const found = std::ranges::find(kPublishedSchedules, name, &PublishedSchedule::name);
  return found == std::end(kPublishedSchedules) ? nullptr : found;
}

std::string objections_to(const StepRow& row, const Model* base) {
  std::string reasons;
  const auto add = [&](const std::string& reason) {
    reasons += (reasons.empty() ? "" : "; ") + reason;
  };
  const auto require = [&](const std::optional<std::int64_t>& cell, const std::string& name) {
    if (!cell)
      add(name + " was not published");
    else if (*cell < 1)
      add(name + " = " + std::to_string(*cell) + " is not positive");
  };
  if (row.num_gpus < 1) add("n_gpus was not published");
  if (!base && !row.num_layers && !row.model.empty())
    add("model \"" + row.model +
        "\" is not a file (a shipped name, or a path relative to the table)");
  if (!base || row.num_layers) {
    require(row.num_layers, "num_layers");
    require(row.hidden_size, "hidden_size");
    require(row.num_heads, "num_heads");
  }
  require(row.seq_len, "seq_len");
  require(row.tp, "tp");
  require(row.pp, "pp");
  require(row.global_batch_size, "global_batch_size");
  for (const auto& [cell, name] : {std::pair{row.dp, "dp"},
                                   {row.cp, "cp"},
                                   {row.vp, "vp"},
                                   {row.ep, "ep"},
                                   {row.micro_batch_size, "micro_batch_size"}})
    if (cell) require(cell, name);
  if (!base && row.num_experts > 0) {
    require(row.experts_per_token, "experts_per_token");
    require(row.moe_ffn_hidden_size, "moe_ffn_hidden_size");
  }
  if (!row.num_kv_heads.empty() && !number_of<std::int64_t>(row.num_kv_heads) &&
      !(base && base->latent_attention.is_used()))
    add("num_kv_heads = " + row.num_kv_heads + " is not a number");
  if (!precision_of(row.precision))
    add(row.precision.empty() ? "precision was not published"
                              : "precision " + row.precision + " is not modeled");
  if (row.sharding == "hsdp") require(row.shard_group, "shard_group");
  if (!zero_stage_of(row.sharding))
    add("sharding " + row.sharding + " is not modeled (none, zero1, zero2, zero3 and hsdp are)");
  if (row.shard_group > 1 && zero_stage_of(row.sharding) == 0)
    add("shard_group requires a sharding (zero1, zero2, zero3 or hsdp)");
  if (!is_interleaved(row.schedule) && !find_published(row.schedule) &&
      std::ranges::count(schedule_table(), row.schedule, &Schedule::name) == 0)
    add("schedule " + row.schedule + " is not modeled");
  if (!recompute_of(row.recompute)) add("recompute " + row.recompute + " is not modeled");
  return reasons;
}

}  // namespace stepcast
