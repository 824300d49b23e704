// Decides which defaults of Transformers and of the frameworks on it apply to a run, from what is
// known about the versions that it uses.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/interop/importers/versions/package_versions.h"
#include "sim/apps/interop/settings/flag_list.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// A change in a release that affects the step of a run whose configuration stays the same.
/// releases.cpp has the package and the version of each.
enum class Change : std::uint8_t {
  kLongerCutoff,        ///< LLaMA-Factory cuts samples at 2,048 tokens instead of 1,024.
  kLabelsShifted,       ///< The loss shifts the labels, instead of a copy of the logits.
  kSwiftAccumulation,   ///< ms-swift accumulates gradients to a batch of 16 by default.
  kAxolotlLoraKernels,  ///< Axolotl's fused kernels are the default for adapters without dropout.
  kTrlBf16,             ///< bf16 is the default, and packing keeps samples apart.
  kFusedAdamw,          ///< adamw_torch_fused is the default optimizer.
  kTrlCheckpointing,    ///< Activation checkpointing is the default.
  kLigerChunkGradient,  ///< Liger's loss casts each chunk's gradient of the head to fp32.
  /// SFT no longer casts a quantized model's embedding and head to fp32, and use_liger_kernel
  /// selects Liger's DPO loss.
  kTrlKeepsDtype,
  kAxolotlQuantizesByAdapter,  ///< Axolotl applies load_in_4bit only with the adapter qlora.
  /// A layer's experts are one tensor, from_pretrained() keeps the checkpoint's dtype, and FSDP2 is
  /// the default.
  kTransformers5,
  /// DPO no longer casts a quantized model's embedding and head to fp32, and ignores padding_free.
  /// SFT tells Liger to skip the logits in an evaluation.
  kTrlDpoRewritten,
  kAxolotlKernelDropout,  ///< Axolotl's fused kernels are the default with dropout too.
  kChunkedNll,            ///< SFT computes its loss in chunks.
  kZero3KeepsDtypes,      ///< DeepSpeed's ZeRO-3 no longer casts fp32 adapters to 16 bits.
  kPinnedOffload,         ///< DeepSpeed pins offloaded state by default.
  kLigerEvaluation,       ///< The Trainer tells Liger to skip the logits in an evaluation.
  kAxolotlFsdp2,          ///< Axolotl has only FSDP2.
  kTrlFusedHead,          ///< Neither SFT nor DPO holds all logits, whatever loss_type says.
  kPackedMask,            ///< SDPA gets a mask between the samples of a packed row.
};

/// A calendar month as the number YYYYMM.
using ReleaseMonth = int;

class Releases {
 public:
  /// The current releases.
  Releases() = default;
  /// Packages that are not among `versions` are taken to be as old as those that are, or else as
  /// old as the keys of `config` that later releases have removed. `keeps_old_keys` tells that the
  /// framework's current examples still have such keys.
  Releases(PackageVersions versions, const FlagList& config, bool keeps_old_keys);

  bool has(Change change) const;
  /// Returns whether the run states a release of the change's package that is older than it.
  bool is_stated_before(Change change) const;

  /// Returns the note that tells which releases apply and why, or nothing for the current ones.
  std::optional<Note> note() const;
  /// Returns the other combinations of changes that the run may have, the nearest in time first.
  std::vector<Releases> alternatives() const;
  /// Returns what sets an alternative apart, such as "TRL before 1.7".
  const std::string& label() const { return label_; }

 private:
  PackageVersions versions_;
  /// The month of the packages that are not among `versions_`; unset: they are current.
  std::optional<ReleaseMonth> month_;
  /// The months in which the run can have been written.
  ReleaseMonth earliest_ = 0, latest_ = 999'912;
  std::string old_key_;  ///< the key from which `month_` was inferred, if any
  /// For an alternative, the number of changes that apply, counted from the oldest.
  std::optional<std::size_t> num_changes_;
  std::string label_;
};

}  // namespace stepcast
