// The distillation and DPO losses, against their definitions in fp64.
#include <cmath>

#include "kernels/cuda/ops/losses/divergence.h"
#include "kernels/cuda/ops/losses/preference.h"
#include "tests/ops/on_device.h"

namespace stepcast {
namespace {

template <typename T>
struct DivergenceOps : testing::Test {
  TestDevice device;
};
using Types = testing::Types<float, Bf16, Fp16>;
TYPED_TEST_SUITE(DivergenceOps, Types);

/// A model's logits, their row maxima, and their softmax at the temperature, with 0 in the padding.
struct Distribution {
  Distribution(const DivergenceShape& shape, std::vector<float> values)
      : logits(std::move(values)), probabilities(logits.size()) {
    for (std::int64_t token = 0; token < shape.tokens; ++token) {
      const float* const row = logits.data() + token * shape.columns;
      double* const p = probabilities.data() + token * shape.columns;
      maxima.push_back(*std::max_element(row, row + shape.words));
      double sum = 0;
      for (std::int64_t i = 0; i < shape.words; ++i)
        sum += p[i] = std::exp(static_cast<double>(row[i]) / shape.temperature);
      for (std::int64_t i = 0; i < shape.words; ++i) p[i] /= sum;
    }
  }
  std::vector<float> logits, maxima;
  std::vector<double> probabilities;
};

// The rows are read in vectors and one by one, and the padding starts within a vector.
TYPED_TEST(DivergenceOps, LossAndGradientAreThoseOfTheKlDivergence) {
  using T = TypeParam;
  constexpr float kScale = 0.25F, kTemperature = 2, kLossBefore = 3;
  DeviceContext& context = this->device.context;
  for (const std::int64_t columns : {37, 40, 600}) {
    const DivergenceShape shape{
        .tokens = 5, .columns = columns, .words = columns - 3, .temperature = kTemperature};
    const Distribution student(shape, as_stored<T>(random_values(5 * columns, 1, 3))),
        teacher(shape, as_stored<T>(random_values(5 * columns, 2, 3)));
    const bool add = columns == 40;
    double want_loss = add ? kLossBefore : 0;
    std::vector<float> want_gradient;
    for (std::size_t i = 0; i < student.logits.size(); ++i) {
      const double p = student.probabilities[i], q = teacher.probabilities[i];
      if (q > 0) want_loss += kScale * kTemperature * kTemperature * q * std::log(q / p);
      want_gradient.push_back(static_cast<float>(kScale * kTemperature * (p - q)));
    }

    const auto on_student = on_device<T>(student.logits), on_teacher = on_device<T>(teacher.logits);
    const DeviceArray<float> student_maxima(student.maxima), teacher_maxima(teacher.maxima),
        sums(15), loss(std::vector<float>{kLossBefore});
    const cuda::DivergenceInputs<T> inputs{
        .shape = shape,
        .student = on_student.data(),
        .teacher = on_teacher.data(),
        .maxima = {.student = student_maxima.data(), .teacher = teacher_maxima.data()}};
    cuda::divergence_sums(inputs, sums.data(), context);
    cuda::divergence_loss(shape, sums.data(), kScale, add, loss.data(), context);
    cuda::divergence_gradient(inputs, sums.data(), kScale, on_student.data(), context);
    const reference::Tolerance tolerance{.elementary = 32, .terms = columns};
    expect_close(loss.values(), {static_cast<float>(want_loss)}, tolerance);
    expect_stored(on_student, want_gradient, tolerance);
  }
}

constexpr std::int64_t kPairs = 3, kTokens = 261;

/// Random statistics of the tokens of all answers, on the host and on the device.
struct Answers {
  explicit Answers(std::uint32_t seed)
      : picked(random_values(2 * kPairs * kTokens, seed)),
        sums(random_values(2 * kPairs * kTokens, seed + 1)) {
    for (float& sum : sums) sum = 1 + std::abs(sum);
    on_picked = DeviceArray(picked);
    on_sums = DeviceArray(sums);
  }
  cuda::TokenStatistics statistics() const { return {on_sums.data(), on_picked.data()}; }

  /// Returns the log-probability of a pair's chosen answer minus that of its rejected one.
  double preference(std::size_t pair) const {
    double difference = 0;
    for (std::size_t t = 0; t < 2 * kTokens; ++t) {
      const std::size_t at = 2 * pair * kTokens + t;
      difference += (t < kTokens ? 1 : -1) * (picked[at] - std::log(static_cast<double>(sums[at])));
    }
    return difference;
  }

  std::vector<float> picked, sums;
  DeviceArray<float> on_picked, on_sums;
};

// The loss of a pair is -log sigmoid(margin) [Rafailov et al. 2023, equation 7].
TEST(PreferenceOps, LossAndTokenWeightsAreThoseOfDpo) {
  constexpr double kBeta = 0.1, kScale = 0.5, kLossBefore = 3;
  TestDevice device;
  const Answers policy(1), frozen(3);
  for (const bool has_reference : {false, true}) {
    const bool add = has_reference;
    double want_loss = add ? kLossBefore : 0;
    std::vector<float> want_weights;
    for (std::size_t pair = 0; pair < kPairs; ++pair) {
      const double margin =
          kBeta * (policy.preference(pair) - (has_reference ? frozen.preference(pair) : 0));
      const double sigmoid = 1 / (1 + std::exp(-margin));
      want_loss -= kScale * std::log(sigmoid);
      const auto weight = static_cast<float>(kScale * kBeta * (1 - sigmoid));
      want_weights.insert(want_weights.end(), kTokens, weight);
      want_weights.insert(want_weights.end(), kTokens, -weight);
    }
    const DeviceArray<float> weights(want_weights.size()), loss(std::vector<float>{kLossBefore});
    cuda::preference_loss(
        {.pairs = kPairs,
         .tokens = kTokens,
         .beta = kBeta,
         .scale = kScale,
         .policy = policy.statistics(),
         .reference = has_reference ? frozen.statistics() : cuda::TokenStatistics{}},
        weights.data(), add, loss.data(), device.context);
    expect_close(loss.values(), {static_cast<float>(want_loss)}, {});
    expect_close(weights.values(), want_weights, {});
  }
}

}  // namespace
}  // namespace stepcast
