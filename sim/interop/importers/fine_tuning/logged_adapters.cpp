#include "sim/interop/importers/fine_tuning/logged_adapters.h"

#include <bit>
#include <memory>

#include "sim/base/plain_text.h"
#include "sim/plan/adapted_model.h"

namespace stepcast {

bool infer_logged_adapters(FineTune& tune) {
  constexpr std::int64_t kHighestRank = 512;
  const std::int64_t logged = tune.options.logged_model.trainable_parameters;
  if (logged == 0 || tune.run.model.num_layers == 0) return false;
  // A LoRA rank is usually a power of two, so try those first.
  for (const bool takes_any_rank : {false, true})
    for (const char* const targets : {"all_linear", "q_proj v_proj", "q_proj k_proj v_proj o_proj",
                                      "q_proj k_proj v_proj", "gate_proj up_proj down_proj"}) {
      Adapters adapters{.rank = 1,
                        .targets = split_at(targets, " "),
                        .on_experts = std::string_view(targets) != "all_linear"};
      Training training;
      training.adapters = std::make_shared<const Adapters>(adapters);
      const std::int64_t each = trainable_parameters(tune.run.model, training);
      if (each == 0 || logged % each != 0 || logged / each > kHighestRank ||
          (!takes_any_rank && !std::has_single_bit(static_cast<std::uint64_t>(logged / each))))
        continue;
      tune.adapters.rank = logged / each;
      tune.adapters.targets = adapters.targets;
      tune.assume(
          "lora_rank",
          "the run trains LoRA of rank " + std::to_string(logged / each) + " on " + targets +
              ", which has exactly the logged number of trainable parameters; --set lora_r=N "
              "and lora_target_modules change that",
          {{"rank", std::to_string(logged / each)}, {"targets", targets}}, "--set");
      return true;
    }
  return false;
}

}  // namespace stepcast
