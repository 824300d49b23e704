#include "sim/capture/record_defaults.h"

#include <map>
#include <string>

#include "sim/capture/shaped_operators.h"

namespace stepcast {
namespace {

void infer_pinned_memory(RankRecord& rank) {
  for (std::size_t at = 0; at < rank.step.size(); ++at) {
    auto* const op = std::get_if<RecordedOperator>(&rank.step[at]);
    if (!op ||
        (rank.text(op->name) != "host_to_device" && rank.text(op->name) != "device_to_host") ||
        op->argument("pinned", -1) >= 0)
      continue;
    const auto* const next =
        at + 1 < rank.step.size() ? std::get_if<StreamCall>(&rank.step[at + 1]) : nullptr;
    const bool blocks = next && next->kind == StreamCall::Kind::kSyncStream;
    op->arguments.push_back({"pinned", {blocks ? 0 : 1}});
  }
}

void replace_cudnn_attention(RankRecord& rank) {
  std::vector<std::string>& texts = rank.memory.texts;
  std::map<std::string, std::uint32_t> added;
  for (StepEntry& entry : rank.step) {
    auto* const op = std::get_if<RecordedOperator>(&entry);
    if (!op || !texts[op->name].starts_with("aten._scaled_dot_product_cudnn_attention")) continue;
    const bool is_backward = texts[op->name].ends_with("backward");
    const std::string name =
        std::string("aten._scaled_dot_product_") +
        (has_attention_mask(*op, is_backward ? 1 : 0) ? "efficient" : "flash") +
        (is_backward ? "_attention_backward" : "_attention");
    const auto [known, is_new] = added.try_emplace(name, static_cast<std::uint32_t>(texts.size()));
    if (is_new) texts.push_back(name);
    op->name = known->second;
  }
  if (!added.empty())
    rank.header.warnings.push_back({.code = "cudnn_attention_replaced",
                                    .text =
                                        "an earlier stepcast recorded cuDNN's attention, and it is "
                                        "timed as PyTorch 2.10's default "
                                        "kernel; if the script asks for cuDNN, capture it again"});
}

}  // namespace

void complete_record(Record& record) {
  for (RankRecord& rank : record.ranks) {
    infer_pinned_memory(rank);
    // Release d5d8a3f8 recorded cuDNN attention, which is not PyTorch 2.10's default kernel, so
    // replace it. That release's records can be recognized because they have call keys but no step
    // count.
    if (!rank.call_keys.empty() && rank.header.steps == 0 && rank.header.torch.starts_with("2.10."))
      replace_cudnn_attention(rank);
  }
}

}  // namespace stepcast
