// Reads the README.md that the Trainer writes into its output folder.
#pragma once

#include "sim/apps/interop/importers/logs/training_log.h"

namespace stepcast {

/// Reads the batch sizes and the number of GPUs from the model card `file` into a TrainingLog. The
/// result's format is kUnknown if the file does not list the Trainer's hyperparameters.
TrainingLog read_model_card(const std::string& file);

struct CardModel {
  std::string base_model = {};      ///< empty if the card names no base model
  bool trains_all_weights = false;  ///< true only if the card is tagged as full fine-tuning
};
/// Reads the base model and the fine-tuning method from the YAML header of the model card `file`.
CardModel read_card_model(const std::string& file);

}  // namespace stepcast
