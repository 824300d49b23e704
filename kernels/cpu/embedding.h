// The CPU kernels of kernels/shapes/embedding.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/embedding.h"

namespace stepcast::cpu {

/// Row t of y is row ids[t] of the table, or zeros when another rank holds it, so that the sum over
/// ranks is the embedding [Shoeybi et al. 2019, section 3]. With `add`, adds to y instead of
/// overwriting it (the position's row on the word's).
template <typename T>
void embedding_forward(const EmbeddingShape& shape, const std::int32_t* ids, const T* table, T* y,
                       bool add);

/// Adds row t of dy to row ids[t] of dtable, in the order of tokens; rows that other ranks hold are
/// passed over.
template <typename T>
void embedding_backward(const EmbeddingShape& shape, const std::int32_t* ids, const T* dy,
                        float* dtable);

}  // namespace stepcast::cpu
