// The table that chooses the kernels of a layer from the software, its packages and the layer's
// shape. Without a matching rule, a layer runs the fused kernel of its stack. The graphs of layers,
// the checks of a plan, imports, exports and the causes of a slow run all read this table.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "sim/model/model.h"
#include "sim/model/traits.h"

namespace stepcast {

/// The part of a layer whose kernel a rule chooses.
enum class KernelSite : std::uint8_t {
  kAttention,
  kScan,
  kConvolution,
  kPatches,
  kExperts,
  kStreams
};

enum class KernelForm : std::uint8_t {
  kEfficient,  ///< SDPA's memory-efficient kernel, on repeated keys and values
  kMasked,     ///< the same with a mask that skips no score; for experts, masks of their rows
  kUnfused,    ///< separate PyTorch operators, which store their intermediate results
  kCannotStart,
};

/// What the choice depends on. The references must outlive it.
struct KernelQuery {
  const Model& model;  ///< with the sizes of this layer
  const LayerRun& layer;
  const Traits& traits;
  std::int64_t seq_len = 0, cp = 1;
  bool has_documents = false;  ///< A row holds several samples, which attention keeps apart.
  bool has_padding = false;    ///< A microbatch has padding that attention must mask.
  bool has_frames = false;     ///< The patch embedding is a Conv3d.

  /// Returns the implementation that runs. Documents take FlashAttention where it can run, unless
  /// the stack has Traits::dense_document_mask.
  AttentionApi attention() const;
};

struct KernelRule {
  /// The releases [from, before) of a package. The default stands for its absence.
  struct Releases {
    Package package;
    Version from = kAbsent, before = {};
  };

  KernelSite site;
  KernelForm form;
  bool (*suits)(const KernelQuery&);
  std::string_view text, fix, source;
  /// If set, the rule holds only if Traits::packages states such a release.
  std::optional<Releases> releases = {};

  bool covers(Package package, Version version) const {
    return releases && releases->package == package && releases->from <= version &&
           version < releases->before;
  }
};

std::span<const KernelRule> kernel_rules();

/// Returns the first rule of `site` that holds, or null if the fused kernel runs.
const KernelRule* kernel_rule(KernelSite site, const KernelQuery& query);

/// Returns whether SDPA tries cuDNN first, on the GPUs where it does at all. PyTorch has done so
/// since 2.11, whose cuDNN is recent enough.
bool sdpa_prefers_cudnn(const Traits& traits);
/// Returns whether an earlier PyTorch is stated, whose SDPA runs FlashAttention-2 without a mask.
bool sdpa_avoids_cudnn(const Traits& traits);

}  // namespace stepcast
