// Rotary position embedding [Su et al. 2021, RoFormer, equation 34]: pairs of elements of every
// query and key head are rotated by an angle that grows with the token's position.
#pragma once

#include <cstdint>
#include <vector>

namespace stepcast {

/// Selects which two elements of an attention head form the i-th pair that RoPE rotates.
enum class RotaryPairs : std::uint8_t {
  /// Pairs element i with i + head_dim / 2, as in GPT-NeoX, Hugging Face's Llama and Megatron-LM.
  kHalves,
  kInterleaved,  ///< pairs element 2 * i with 2 * i + 1, as in RoFormer and GPT-J
};

/// Shape of a rotary position embedding (RoPE). The input x has `sequences` segments of `tokens`
/// tokens, each starting at position first_position. With t counting the tokens of all segments,
/// element i of head h is x[t * stride + h * head_dim + i].
struct RotaryShape {
  std::int64_t sequences = 0;
  std::int64_t tokens = 0;
  std::int64_t heads = 0;
  std::int64_t head_dim = 0;  ///< must be even
  std::int64_t stride = 0;    ///< the distance between consecutive tokens, in elements
  std::int64_t first_position = 0;
  RotaryPairs pairs = RotaryPairs::kHalves;
};

/// The RoPE tables: cosines and sines of position * base^(-2 i / head_dim), each (positions,
/// head_dim / 2). They are computed once, during setup.
struct RotaryTable {
  RotaryTable(std::int64_t positions, std::int64_t head_dim, double base = 10000);

  std::int64_t pairs;  ///< rotated pairs per head: head_dim / 2
  std::vector<float> cosines;
  std::vector<float> sines;
};

}  // namespace stepcast
