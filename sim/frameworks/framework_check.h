// The rules that all training frameworks share, and the list of problems that their rules fill.
#pragma once

#include <string_view>
#include <utility>
#include <vector>

#include "sim/plan/adapters.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Collects the reasons why a framework cannot run a plan. It allocates nothing while all rules
/// hold, because a search checks every candidate.
class FrameworkCheck {
 public:
  /// Creates an empty list of reasons why a framework cannot run `plan`. `framework` is the name
  /// and version with which each message begins. All arguments must outlive the object.
  FrameworkCheck(std::string_view framework, const Scenario& scenario, const Plan& plan)
      : framework_(framework), scenario_(scenario), plan_(plan) {}

  /// Records a problem of the field `path` if `condition` holds. `reason` follows the name of the
  /// framework: "has no ZeRO-1; use 3".
  void reject_if(bool condition, std::string_view path, std::string_view reason) {
    if (condition) reject(path, reason);
  }

  /// Records an error for each feature in use that cannot be exported to any framework, such as
  /// parameter servers. Returns false if the model is not a transformer; the caller then skips its
  /// other checks. DeepSpeed has keys for ZeRO++ and for turning prefetching off.
  bool check_common_features(bool under_deepspeed = false);

  /// Records an error for each layer feature that neither Megatron-LM nor torchtitan has.
  void check_pretraining_layers();

  /// Records an error for each layer feature that Llama and Qwen models lack, such as other norms,
  /// biases or attention variants.
  void check_llama_like_layers();

  /// Records an error for each kind of model parallelism, which `reason` explains, and for
  /// recomputation of less than all layers.
  void check_data_parallel_only(std::string_view reason);

  /// Records an error for adapters, unequal lengths and DPO, for an export that writes a
  /// pretraining job.
  void check_pretraining_only();

  std::vector<Problem> take() && { return std::move(problems_); }

 private:
  void reject(std::string_view path, std::string_view reason);
  void check_common_replicas(bool under_deepspeed);

  std::string_view framework_;
  const Scenario& scenario_;
  const Plan& plan_;
  std::vector<Problem> problems_;
};

inline BaseWeights base_weights_of(const Training& training) {
  return training.adapters ? training.adapters->base_weights : BaseWeights::kUnquantized;
}

/// Returns the text model of a model that is trained on images, and otherwise `model`.
const Model& text_model_of(const Model& model);

/// Returns `scenario` with its model replaced by text_model_of(scenario.model).
Scenario with_text_model(Scenario scenario);

/// Returns one entry for each layer of `model`. Its `experts` is true only in an MoE layer, and a
/// layer without attention has the mixer kNone.
std::vector<LayerRun> listed_layers_of(const Model& model);

}  // namespace stepcast
