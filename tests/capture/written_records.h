// Records that tests write by hand, and their kernels and predictions.
#pragma once

#include <string>
#include <vector>

#include "sim/base/file_io.h"
#include "sim/capture/captured_step.h"
#include "sim/stepcast.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {

/// Returns a record of eight ranks whose step is `lines`. Text 1 is `name`.
inline std::string record_of(const std::string& lines, const std::string& name = "aten.mm") {
  return R"(stepcast-capture 1
rank {"rank": 0, "ranks": 8, "generation": "hopper", "parameters": 9, "trainable_parameters": 9, )"
         R"("samples": 2, "tokens": 64, "seq_len": 32, "tf32_matmul": false, )"
         R"("tf32_convolution": false, "expandable_segments": false}
group data 0 1 2 3 4 5 6 7
text )" + name +
         "\nalloc 1 512 0 parameters 0 0 0\nalloc 2 512 0 gradients 0 0 0\npredicted\n" + lines +
         "step\n";
}

inline RecordedStep step_of(const std::string& text) {
  return captured_step(parse_record(text, "run.capture"), {}, {});
}

inline std::vector<Kernel> kernels_of(const std::string& name, const std::string& tensors) {
  std::vector<Kernel> kernels;
  const RecordedStep step = step_of(record_of("op 1 0 forward 0 " + tensors + "\n", name));
  for (const Block& block : step.job.programs[0].blocks)
    for (const Op& op : block.ops)
      if (const auto* compute = std::get_if<Compute>(&op.what)) kernels.push_back(compute->kernel);
  return kernels;
}

/// Collectives take no SMs, and the training loop no time.
inline Report report_of(const std::string& record, const std::string& topology = "dgx-h100",
                        int gpus = 8) {
  const ScratchFolder folder;
  write_text_file_atomically(folder.path("run.gz"), gzipped(record));
  const std::string text = R"({"capture": {"file": "run.gz"}, "topology": ")" + topology +
                           R"(", "num_gpus": )" + std::to_string(gpus) + R"(, "stack":
      {"like": "capture", "costs": {"collective_sms": 0, "per_step": "0 s", "speed_variation": 0}}})";
  return predict(parse_scenario(text, Library{STEPCAST_SOURCE_DIR}, folder.path("run.json")))
      .report;
}

inline double seconds_of(const std::string& lines, const std::string& name = "aten.mm") {
  return report_of(record_of(lines, name)).step_time.value();
}

}  // namespace stepcast
