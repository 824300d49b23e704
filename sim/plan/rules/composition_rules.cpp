#include "sim/plan/rules/composition_rules.h"

#include <utility>

#include "sim/base/quantity_text.h"
#include "sim/model/tasks.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/microbatches.h"

namespace stepcast {

std::vector<Problem> check_composition(const Model& model, const Plan& plan,
                                       const Training& training) {
  const Composition& composition = composition_of(model);
  std::vector<Problem> problems;
  const auto add = [&](const char* path, std::int64_t value, const std::string& why) {
    problems.push_back({.path = path, .message = "= " + std::to_string(value) + " " + why});
  };
  if (composition.tensor_ranks % plan.tp != 0)
    add("plan.tp", plan.tp,
        composition.tensor_ranks == 1
            ? "cannot shard the components in model.parts; use 1"
            : "must divide " + std::to_string(composition.tensor_ranks) +
                  ", the number of heads that all components in model.parts can shard");
  else if (plan.tp > 1 && plan.sequence_parallel && composition.has_whole_parts)
    problems.push_back({.path = "plan.sequence_parallel",
                        .message =
                            "shards tokens, but a component in model.parts needs all tokens on "
                            "every rank; turn it off"});
  if (static_cast<double>(plan.micro_batch_size) * static_cast<double>(composition.max_elements) >
      0x1p56)
    add("plan.micro_batch_size", plan.micro_batch_size,
        "samples make tensors larger than 2^56 elements; use fewer");
  // Build the model to obtain a detailed error message. This is done only if seq_len exceeds the
  // limit, because it would slow down a search that checks thousands of plans.
  if (training.seq_len > composition.max_seq_len.value_or(training.seq_len)) {
    try {
      pieces_of(model, {.batch = 1, .seq_len = training.seq_len});
    } catch (const Error& error) {
      add("training.seq_len", training.seq_len,
          std::string("does not fit the model: ") + error.what());
    }
  }
  return problems;
}

namespace {

std::string sequences_text(const Model& model, const Training& training) {
  const std::string batch = std::to_string(training.global_batch_size);
  if (counts_samples(model)) return batch + " " + counted_in(model);
  if (has_lengths(training) && training.lengths->varies_tokens())
    return batch + " x at most " + std::to_string(training.seq_len) + " tokens";
  if (const double mean = mean_seq_len(model, training.seq_len);
      mean < static_cast<double>(training.seq_len))
    return batch + " x " + number_text(mean, 6) + " tokens on average";
  return batch + " x " + std::to_string(training.seq_len) + " tokens";
}

}  // namespace

std::string batch_text(const Model& model, const Training& training) {
  std::string sequences = sequences_text(model, training);
  if (!embeds_images(model)) return sequences;
  const std::int64_t count = composition_of(model).parts.front().images;
  return sequences + " with " + std::to_string(count) + (count == 1 ? " image" : " images") +
         " of " + with_thousands(static_cast<double>(image_size_of(model).pixels)) + " pixels";
}

}  // namespace stepcast
