// Generates small search problems with random models, clusters, stacks and batches.
#pragma once

#include <random>
#include <string>

#include "sim/apps/choose/search/plan_space.h"
#include "sim/base/json_document.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/scenario_reader.h"

namespace stepcast {

/// Returns a random element of `values`. The choice is the same with every standard library.
template <typename Value, std::size_t count>
Value one_of(std::mt19937& random, const Value (&values)[count]) {
  return values[random() % count];
}

inline OpenScenario random_question(std::uint32_t seed) {
  std::mt19937 random(seed);
  const int heads = one_of(random, {4, 8});
  const std::string text =
      "{\"name\": \"question " + std::to_string(seed) +
      "\", \"model\": {\"name\": \"small\", \"num_layers\": " +
      std::to_string(one_of(random, {4, 6, 8})) +
      ", \"hidden_size\": " + std::to_string(heads * one_of(random, {64, 512})) +
      ", \"num_heads\": " + std::to_string(heads) +
      ", \"vocab_size\": " + std::to_string(one_of(random, {1024, 32000})) +
      ", \"position_embedding\": \"rotary\", \"tied_embeddings\": " +
      one_of(random, {"true", "false"}) + "}, \"topology\": \"" +
      one_of(random, {"dgx-a100-80g", "dgx-h100"}) +
      "\", \"num_gpus\": " + std::to_string(one_of(random, {4, 8, 16})) + ", \"stack\": \"" +
      one_of(random, {"megatron-lm-2022", "megatron-lm-2021", "nanotron"}) +
      "\", \"training\": {\"global_batch_size\": " + std::to_string(one_of(random, {8, 16, 24})) +
      ", \"seq_len\": " + std::to_string(one_of(random, {512, 2048})) + "}}";
  return read_open_scenario(parse_json(text, "question").root(), Library{STEPCAST_SOURCE_DIR});
}

/// Enables each optional axis with a probability of only 1/4, since plans that use these axes would
/// otherwise far outnumber the plain ones.
inline OptionalSearchAxes random_techniques(std::uint32_t seed) {
  std::mt19937 random(seed + 1000);
  return {.context_parallel = random() % 4 == 0,
          .shared_gradients = random() % 4 == 0,
          .split_backward = random() % 4 == 0};
}

}  // namespace stepcast
