// A plan's choices within a layer: how the ranks that shard it exchange tensors, and which
// activations the backward pass recomputes instead of saving.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/base/enum_set.h"
#include "sim/base/quantity.h"

namespace stepcast {

/// How context-parallel ranks (Plan::cp) obtain each other's keys and values.
enum class ContextExchange : std::uint8_t {
  kAllGather,  ///< all-gather before attention [Llama Team 2024, section 3.3.2]
  kRing,       ///< ring attention: one hop per attention step [Liu et al. 2023]
  kUlysses,    ///< each rank gets all tokens of some heads [Jacobs et al. 2023]
  kTwoLevel,   ///< Ulysses among neighbors (Plan::cp_heads), and a ring of such groups
};

/// Which tensor-parallel collectives overlap with GEMMs. Each level includes the previous ones.
enum class TensorOverlap : std::uint8_t {
  kNone,
  kBulk,       ///< backward: whole collectives overlap with whole GEMMs
  kPipelined,  ///< forward: each output chunk is reduced during the next chunk's GEMM
  kRing,       ///< input chunks move along a ring, each during the previous chunk's GEMM
};

enum class Recompute : std::uint8_t {
  kNone,
  kSelective,   ///< the attention core only (Korthikanti et al. 2022)
  kFull,        ///< every layer from its input
  kModules,     ///< some modules of every layer
  kBlock,       ///< the first layers of every chunk from their inputs, the others not at all
  kToFit,       ///< kBlock with the fewest layers that fit in memory; the scenario resolves it
  kByOperator,  ///< the cheap operators and every second GEMM of each layer (torchtitan)
  kEvery,       ///< every Nth layer from its input, the others not at all
  kUniform,     ///< groups of N layers, each from the input of its first layer (Megatron-LM)
};

/// Modules of a layer, named as in Megatron-LM's --recompute-modules.
enum class LayerModule : std::uint8_t { kCoreAttention, kMlp, kNorm };
inline constexpr int kNumLayerModules = 3;

/// The parameters of a Recompute mode.
struct RecomputeDetail {
  EnumSet<LayerModule> modules = {};  ///< kModules
  std::int64_t layers = 1;            ///< kBlock, kEvery, kUniform: N, counted within a chunk
  Bytes budget{0};                    ///< kToFit: GPU memory that a rank may use; 0: all of it

  bool operator==(const RecomputeDetail&) const = default;
};

/// Returns the name that plans use. For modes with a number or a size, it is the first word of
/// recompute_text().
constexpr std::string_view name_of(Recompute recompute) {
  constexpr std::string_view kNames[] = {"none",   "selective",   "full",  "modules", "first",
                                         "to_fit", "by_operator", "every", "uniform"};
  return kNames[static_cast<std::size_t>(recompute)];
}
constexpr std::string_view name_of(ContextExchange exchange) {
  constexpr std::string_view kNames[] = {"all_gather", "ring", "ulysses", "two_level"};
  return kNames[static_cast<std::size_t>(exchange)];
}
constexpr std::string_view name_of(TensorOverlap overlap) {
  constexpr std::string_view kNames[] = {"none", "bulk", "pipelined", "ring"};
  return kNames[static_cast<std::size_t>(overlap)];
}
constexpr std::string_view name_of(LayerModule module) {
  constexpr std::string_view kNames[] = {"core_attn", "mlp", "layernorm"};
  return kNames[static_cast<std::size_t>(module)];
}

/// Returns whether the mode recomputes whole layers but does not treat all layers the same.
constexpr bool differs_by_layer(Recompute recompute) {
  return recompute == Recompute::kBlock || recompute == Recompute::kEvery ||
         recompute == Recompute::kUniform;
}

struct RecomputeChoice {
  Recompute recompute = Recompute::kNone;
  RecomputeDetail detail = {};
};
/// "none", "selective", "full", "mlp+layernorm", "first 2", "every 2", "to_fit", "to_fit 70 GiB".
std::string recompute_text(Recompute recompute, const RecomputeDetail& detail);
/// Parses the output of recompute_text(). Returns nothing for any other text.
std::optional<RecomputeChoice> read_recompute(std::string_view text);
/// Returns the accepted forms, for error messages.
std::string recompute_forms();

}  // namespace stepcast
