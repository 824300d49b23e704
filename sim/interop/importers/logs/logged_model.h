// The model that a log describes before training starts.
#pragma once

#include <cstdint>
#include <string>

namespace stepcast {

struct LoggedModel {
  std::string config = {};  ///< as a Hugging Face config.json; empty: not logged
  std::string name = {};    ///< checkpoint name or torchtitan flavor; empty: not logged
  /// The parameters that torchtitan counts, and those that the Trainer trains; 0: not logged.
  std::int64_t parameters = 0, trainable_parameters = 0;
  bool is_wrapped_by_fsdp = false;  ///< whether torchtitan logged that it applied FSDP
};

}  // namespace stepcast
