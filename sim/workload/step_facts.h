// The facts about a training step that its programs do not show, such as the batch and the model
// FLOPs. They come from lowering for a described model, or from the reader of a recorded step.
// Reports, evidence and pricing use these facts, and so work for both. Searches also need the model
// and the plan.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "sim/base/dtype.h"
#include "sim/base/error.h"
#include "sim/base/grade.h"
#include "sim/base/note.h"
#include "sim/base/quantity.h"
#include "sim/evidence/observation.h"

namespace stepcast {

/// The lines of a report, each with a label and a text.
using LabeledLines = std::vector<std::pair<std::string, std::string>>;

/// A member of a JSON report.
struct Fact {
  std::string key;
  std::variant<bool, std::int64_t, double, std::string> value;
};

/// An amount per step, which reports divide by the step time.
struct StepAmount {
  std::string label;  ///< the label in text reports; empty: not printed
  std::string key;    ///< the key in JSON; empty: not written
  double per_step = 0;
  bool is_bytes = false;
};

/// What reports say about one feature of a workload, such as its teacher or its images.
struct FeatureFacts {
  std::string key;  ///< the key of the feature's object in JSON
  std::vector<Fact> values = {};
  LabeledLines lines = {};
  std::vector<StepAmount> amounts = {};
  bool explains_memory = false;  ///< A memory-only report also shows this feature.
};

/// A setting that changes the memory by over 10 %, and that users often do not know of.
struct MemoryAssumption {
  std::string topic;         ///< "weights", "loss", "linear_attention", ...
  std::string text;          ///< what is assumed, and the setting that changes it
  std::string summary = {};  ///< `text` without its remark in parentheses
};

/// The facts that hold under any parallel plan. A count is 0 if it is not known.
struct WorkloadFacts {
  std::string model;            ///< the model's name
  std::string unit = "tokens";  ///< what throughput counts: "tokens", "images", ...
  std::string batch;            ///< the global batch as text: "512 x 8192 tokens"
  std::int64_t global_batch_size = 0, seq_len = 0;
  double tokens = 0;   ///< per step, in `unit`
  double samples = 0;  ///< read from the data set per step
  std::int64_t parameters = 0, trainable_parameters = 0;
  /// The model FLOPs of a step, with and without the scores that a causal mask hides.
  Flops model_flops, causal_flops;
  Dtype precision = Dtype::kBf16;  ///< selects the peak rate for utilization
  std::string precision_name;      ///< the precision in reports, such as "bf16" or "mxfp8"
  double checkpoint_bytes = 0;
  std::vector<MemoryAssumption> memory_assumptions;
  /// Details that the model's name may omit: "MoE with 3.35 B active parameters, LoRA of rank 16".
  std::string remark = {};

  bool counts_tokens() const { return unit == "tokens"; }
};

struct StepFacts : WorkloadFacts {
  std::string plan;                 ///< the parallelism in words: "tp 8, pp 2, dp 4"
  std::string plan_summary;         ///< a summary for headlines: "TP 8, PP 2, DP 4"
  std::string description;          ///< one line: the model's size, the plan and the batch
  std::vector<Fact> configuration;  ///< further members of a JSON report, such as "tp"
  std::vector<FeatureFacts> features;
  Regime regime;  ///< features for finding similar runs, except those that need a simulation
  /// The grade and the relative error of the software stack's costs for this workload.
  Grade stack_grade = Grade::kAssumed;
  double stack_sigma = 0;
  std::vector<std::string> warnings;  ///< limits of the prediction
  std::vector<Problem> doubts;        ///< inputs that are likely mistakes
  bool has_memory = true;             ///< The programs declare buffers, so memory can be predicted.
  bool is_captured = false;           ///< The step was recorded from the user's script.
  bool is_fine_tuning = false;        ///< Reports then begin with the memory verdict.
  bool microbatches_differ = false;   ///< Lengths vary; the programs have the largest microbatch.
  bool overlaps_expert_dispatch = false;
  /// `profiled_share` is the fraction of a capture's kernel time that was measured on its device.
  /// `untimed_operator_share` is the unmeasured fraction of the time in generic operator kernels.
  double profiled_share = 0, untimed_operator_share = 1;
  std::vector<Note> coded_warnings = {};  ///< `warnings` with their codes

  /// Appends to `warnings` and `coded_warnings`.
  void add_warning(const Note& note) {
    warnings.push_back(note.text);
    coded_warnings.push_back(note);
  }
};

}  // namespace stepcast
