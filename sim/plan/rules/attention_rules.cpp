#include "sim/plan/rules/attention_rules.h"

#include <string>

#include "sim/model/parts.h"

namespace stepcast {
namespace {

std::string in_words(std::int64_t number) { return std::to_string(number); }

/// Tokens of a chunk see each other only: a sequence is as several.
void check_chunks(std::int64_t chunk, const Plan& plan, const Training& training,
                  std::vector<Problem>& problems) {
  const std::string what = "the model's attention_chunk_size = " + in_words(chunk);
  if (training.seq_len % chunk != 0)
    problems.push_back({.path = "training.seq_len",
                        .message = "= " + in_words(training.seq_len) + " must be a multiple of " +
                                   what + ", or at most that"});
  if (plan.cp > 1)
    problems.push_back({.path = "plan.cp",
                        .message = "= " + in_words(plan.cp) + " with sequences longer than " +
                                   what + " is not modelled; use cp = 1"});
}

}  // namespace

std::vector<Problem> check_attention(const Model& model, const Plan& plan,
                                     const Training& training) {
  std::vector<Problem> problems;
  if (model.qk_norm == QkNorm::kAllHeads && plan.tp > 1)
    problems.push_back({.path = "plan.tp",
                        .message = "= " + in_words(plan.tp) +
                                   " would split rows that the model norms as a whole (qk_norm "
                                   "\"all_heads\"); use tp = 1"});
  bool has_window = false;
  for (const LayerRun& kind : layer_kinds(model)) {
    has_window |= kind.window > 0 && kind.window < training.seq_len;
    if (problems.empty() && kind.chunk > 0 && kind.chunk < training.seq_len)
      check_chunks(kind.chunk, plan, training, problems);
  }
  const bool gathers = plan.cp == 1 || plan.cp_exchange == ContextExchange::kAllGather;
  if (!gathers && (has_window || model.latent_attention.is_used()))
    problems.push_back({.path = "plan.cp_exchange",
                        .message = std::string("is modelled for ") +
                                   (has_window ? "attention without a window"
                                               : "heads of one size, not latent attention") +
                                   "; use \"all_gather\""});
  return problems;
}

}  // namespace stepcast
