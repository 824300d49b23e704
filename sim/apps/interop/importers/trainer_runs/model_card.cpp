#include "sim/apps/interop/importers/trainer_runs/model_card.h"

#include "sim/apps/interop/importers/fine_tuning/fine_tuning_run.h"
#include "sim/apps/interop/importers/fine_tuning/rl_methods.h"
#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"

namespace stepcast {

TrainingLog read_model_card(const std::string& file) {
  const std::string text = read_text_file(file, kMaxRunFileBytes);
  // Missing keys need defaults: the card omits num_devices if it is 1, and total_train_batch_size
  // if it equals train_batch_size.
  const auto listed = [&](const std::string& key, std::int64_t otherwise) {
    const std::int64_t count = count_after(text, "\n- " + key + ":", "\n");
    return count > 0 ? count : otherwise;
  };
  TrainingLog card{.file = file};
  if (text_after(text, "\n- generated_from_trainer\n"))
    for (const std::string& method : split_at(kRlMethods, " "))
      if (text_after(text, "\n- " + method + "\n")) card.rl_sign = "the model card's tag " + method;
  const std::int64_t micro_batch = listed("train_batch_size", 0);
  if (micro_batch == 0 || (!text_after(text, "hyperparameters were used") &&
                           !text_after(text, "# Training hyperparameters")))
    return card;
  const std::int64_t batch = listed("total_train_batch_size", micro_batch),
                     gpus = listed("num_devices", 1);
  if (batch % micro_batch != 0 || batch / micro_batch % gpus != 0) return card;
  card.format = LogFormat::kTrainer;
  card.state(RunFact::kMicroBatch, micro_batch, 0);
  card.state(RunFact::kGlobalBatch, batch, 0);
  card.state(RunFact::kDataParallel, gpus, 0);
  return card;
}

CardModel read_card_model(const std::string& file) {
  const std::string text = read_text_file(file, kMaxRunFileBytes);
  const auto has_tag = [&](const std::string& tag) {
    return text_after(text, "\n- " + tag + "\n").has_value();
  };
  if (!has_tag("generated_from_trainer")) return {};
  const std::string_view rest = text_after(text, "\nbase_model: ").value_or("");
  return {.base_model = std::string(rest.substr(0, rest.find('\n'))),
          .trains_all_weights = has_tag("llama-factory") && has_tag("full")};
}

}  // namespace stepcast
