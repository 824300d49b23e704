// The model information that a framework prints in its log before training starts.
#pragma once

#include <cstdint>
#include <string>

namespace stepcast {

struct LoggedModel {
  /// The model as the text of a Hugging Face config.json; empty if not logged.
  std::string config = {};
  /// The checkpoint name or torchtitan flavor. Without `config`, it can be the model family in
  /// Unsloth's banner, such as "qwen2". It is empty if not logged.
  std::string name = {};
  /// `parameters` is the total parameter count that torchtitan or Unsloth logs, and
  /// `trainable_parameters` is the trainable count that the Trainer logs. Each is 0 if not logged.
  std::int64_t parameters = 0, trainable_parameters = 0;
  bool is_wrapped_by_fsdp = false;  ///< whether torchtitan logged that it applied FSDP
};

}  // namespace stepcast
