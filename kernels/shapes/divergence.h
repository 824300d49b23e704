// The arguments of the distillation loss; kernels/cpu/divergence.h defines the results.
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of the student's and the teacher's logits in the distillation loss: each is a dense matrix
/// (tokens, columns). The first `words` columns are vocabulary entries; the rest is padding.
struct DivergenceShape {
  std::int64_t tokens = 0, columns = 0, words = 0;
  float temperature = 1;
};

/// The largest logit of each token over all vocabulary shards, for the student and the teacher.
struct DivergenceMaxima {
  const float *student = nullptr, *teacher = nullptr;
};

}  // namespace stepcast
