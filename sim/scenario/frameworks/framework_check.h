// The rules that all training frameworks share, and the list of problems that their rules fill.
#pragma once

#include <string_view>
#include <utility>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Collects the reasons why a framework cannot run a plan. It allocates nothing while all rules
/// hold, because a search checks every candidate.
class FrameworkCheck {
 public:
  /// `framework` is the name and version that messages begin with. All arguments must outlive the
  /// object.
  FrameworkCheck(std::string_view framework, const Scenario& scenario, const Plan& plan)
      : framework_(framework), scenario_(scenario), plan_(plan) {}

  /// Records a problem of the field `path` if `condition` holds. `reason` follows the name of the
  /// framework: "has no ZeRO-1; use 3".
  void reject_if(bool condition, std::string_view path, std::string_view reason) {
    if (condition) reject(path, reason);
  }

  /// Rejects the features that no framework's export has, such as parameter servers. Returns false
  /// if the model is not a transformer, to which the other rules do not apply.
  bool check_common_features();

  /// Rejects all model features except those of Llama and Qwen: other norms, biases and attention.
  void check_llama_like_layers();

  std::vector<Problem> take() && { return std::move(problems_); }

 private:
  void reject(std::string_view path, std::string_view reason);
  void check_common_model();
  void check_common_replicas();

  std::string_view framework_;
  const Scenario& scenario_;
  const Plan& plan_;
  std::vector<Problem> problems_;
};

/// Returns the number of model layers that have a dense MLP.
inline std::int64_t num_dense_layers(const Model& model) {
  const Experts& experts = model.experts;
  if (!experts.are_used()) return model.num_layers;
  return model.num_layers - (model.num_layers - experts.dense_layers) / experts.every;
}

}  // namespace stepcast
