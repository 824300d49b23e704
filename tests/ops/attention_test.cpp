#include "kernels/cuda/ops/attention.h"

#include <cmath>
#include <limits>

#include "kernels/cuda/ops/attention_kernels.h"
#include "sim/base/error.h"
#include "tests/ops/on_device.h"
#include "tests/support/reference/attention.h"

namespace stepcast {
namespace {

/// Projections of queries, keys and values side by side in rows of one tensor, and results.
template <typename T>
struct Attention {
  explicit Attention(const AttentionShape& wanted)
      : shape(wanted),
        width((shape.heads + 2 * shape.kv_heads) * shape.head_dim),
        longest(std::max(shape.queries, shape.keys)),
        qkv(as_stored<T>(random_values(shape.batch * longest * width, 1))),
        dout(as_stored<T>(
            random_values(shape.batch * shape.queries * shape.heads * shape.head_dim, 2))),
        out(dout.size()),
        log_sums(static_cast<std::size_t>(shape.batch * shape.heads * shape.queries)),
        gradients(qkv.size(), 0) {}

  template <typename E>
  HeadsView<E> part(E* data, std::int64_t first_head) const {
    return {data + first_head * shape.head_dim, longest * width, width, shape.head_dim};
  }
  template <typename E>
  HeadsView<E> result(E* data) const {
    const std::int64_t row = shape.heads * shape.head_dim;
    return {data, shape.queries * row, row, shape.head_dim};
  }

  void run_reference() {
    const float *in = qkv.data(), *read = out.data(), *d = dout.data();
    const std::int64_t k = shape.heads, v = shape.heads + shape.kv_heads;
    reference::attention_forward(shape, part(in, 0), part(in, k), part(in, v), result(out.data()),
                                 log_sums.data());
    reference::attention_backward(shape, part(in, 0), part(in, k), part(in, v), result(read),
                                  log_sums.data(), result(d), part(gradients.data(), 0),
                                  part(gradients.data(), k), part(gradients.data(), v));
  }

  AttentionShape shape;
  std::int64_t width, longest;
  std::vector<float> qkv, dout, out, log_sums, gradients;
};

/// Backward from the reference's result, as the device's forward pass is judged by itself.
template <typename T>
void expect_same(AttentionShape shape, const DeviceFacts& facts = device_facts()) {
  SCOPED_TRACE(testing::Message() << shape.queries << " queries, " << shape.keys << " keys, head "
                                  << shape.head_dim << ", causal " << shape.causal);
  TestDevice device(facts);
  shape.scale = 1 / std::sqrt(static_cast<float>(shape.head_dim));
  Attention<T> want(shape);
  want.run_reference();
  const auto qkv = on_device<T>(want.qkv), dout = on_device<T>(want.dout);
  const DeviceArray<T> out(want.out.size());
  const auto gradients = on_device<T>(std::vector<float>(want.qkv.size(), 0));
  const DeviceArray<float> log_sums(want.log_sums.size());
  const T *in = qkv.data(), *read = out.data(), *d = dout.data();
  const std::int64_t k = shape.heads, v = shape.heads + shape.kv_heads;
  cuda::attention_forward<T>(shape, want.part(in, 0), want.part(in, k), want.part(in, v),
                             want.result(out.data()), log_sums.data(), device.context);
  cuda::attention_backward<T>(shape, want.part(in, 0), want.part(in, k), want.part(in, v),
                              want.result(read), log_sums.data(), want.result(d),
                              want.part(gradients.data(), 0), want.part(gradients.data(), k),
                              want.part(gradients.data(), v), device.context);
  const std::int64_t sums = shape.head_dim + shape.keys;
  expect_close(from_device(log_sums), want.log_sums, {.elementary = 16, .terms = sums});
  // Weights are rounded to T before they are multiplied, and so is the result that the backward
  // pass reads: errors of a unit of T in every term, of which there are some that matter.
  reference::Tolerance forward{.elementary = 16, .terms = sums};
  reference::Tolerance backward{.elementary = 16, .terms = sums + 4 * shape.queries};
  if (sizeof(T) == 2) forward = {.epsilon = kEpsilonOf<T>, .elementary = 1, .terms = 1};
  if (sizeof(T) == 2) backward = {.epsilon = kEpsilonOf<T>, .elementary = 4, .terms = 2};
  expect_stored(out, want.out, forward);
  expect_stored(gradients, want.gradients, backward);
}

const std::vector<AttentionShape>& odd_shapes() {
  static const std::vector<AttentionShape> shapes = {
      {.batch = 1, .heads = 1, .kv_heads = 1, .queries = 1, .keys = 1, .head_dim = 1},
      {.batch = 2, .heads = 3, .kv_heads = 3, .queries = 7, .keys = 7, .head_dim = 5},
      {.batch = 1, .heads = 4, .kv_heads = 1, .queries = 50, .keys = 50, .head_dim = 33},
      {.batch = 1, .heads = 1, .kv_heads = 1, .queries = 3, .keys = 70, .head_dim = 256},
      {.batch = 1, .heads = 2, .kv_heads = 1, .queries = 70, .keys = 33, .head_dim = 16},
  };
  return shapes;
}

TEST(AttentionOps, Fp32UnitsAgreeWithTheReference) {
  for (AttentionShape shape : odd_shapes())
    for (const bool causal : {false, true}) {
      shape.causal = causal;
      expect_same<float>(shape);
    }
}

TEST(AttentionOps, NarrowTypesOfOddHeadsFallBackToFp32Units) {
  for (AttentionShape shape : odd_shapes()) {
    shape.causal = true;
    expect_same<Bf16>(shape);
    expect_same<Fp16>(shape);
  }
}

// Several tiles of 64 and 32 with rests, heads that fill their registers and heads that do not,
// query heads that share a key head, fewer queries than keys and more.
TEST(AttentionOps, TensorCoresAgreeWithTheReference) {
  const std::vector<AttentionShape> shapes = {
      {.batch = 1, .heads = 1, .kv_heads = 1, .queries = 130, .keys = 130, .head_dim = 16},
      {.batch = 2, .heads = 2, .kv_heads = 1, .queries = 40, .keys = 40, .head_dim = 64},
      {.batch = 1, .heads = 1, .kv_heads = 1, .queries = 70, .keys = 20, .head_dim = 40},
      {.batch = 1, .heads = 2, .kv_heads = 1, .queries = 5, .keys = 100, .head_dim = 72},
      {.batch = 1, .heads = 1, .kv_heads = 1, .queries = 65, .keys = 65, .head_dim = 128},
  };
  for (AttentionShape shape : shapes) {
    shape.causal = true;
    expect_same<Bf16>(shape);
    shape.causal = false;
    expect_same<Fp16>(shape);
  }
}

// Two sequences with two KV heads give four blocks for dk and dv. They fill 1 SM; 2 SMs get groups
// of 3 and 2 query heads, 3 SMs groups of 2, 2 and 1, and 132 SMs a group for each head.
TEST(AttentionOps, QueryHeadsAreSplitAmongBlocksToFillTheGpu) {
  DeviceFacts facts = device_facts();
  AttentionShape shape{.batch = 2,
                       .heads = 10,
                       .kv_heads = 2,
                       .queries = 35,
                       .keys = 35,
                       .head_dim = 8,
                       .causal = true};
  for (const auto& [sms, groups] : {std::pair{1, 1}, {2, 2}, {3, 3}, {132, 5}}) {
    facts.multiprocessors = sms;
    EXPECT_EQ(cuda::attention_backward_mma_workspace(shape, facts),
              groups == 1 ? 0 : 2 * (2 * 35 * 2 * 8) * groups);
    if (sms == 3)
      expect_same<Fp16>(shape, facts);
    else
      expect_same<Bf16>(shape, facts);
  }
  // Here a group spans several blocks of keys, of which the window hides the first from all
  // queries.
  expect_same<Bf16>({.batch = 1,
                     .heads = 3,
                     .kv_heads = 1,
                     .queries = 9,
                     .keys = 140,
                     .head_dim = 16,
                     .window = 20,
                     .causal = true});
}

// The windows end inside tiles and skip whole ones, with fewer queries than keys and with more.
TEST(AttentionOps, SlidingWindowsAgreeWithTheReference) {
  const std::vector<AttentionShape> shapes = {
      {.heads = 1, .queries = 200, .keys = 200, .head_dim = 16, .window = 37},
      {.heads = 2, .queries = 40, .keys = 150, .head_dim = 72, .window = 20},
      {.heads = 1, .queries = 90, .keys = 70, .head_dim = 8, .window = 1},
  };
  for (AttentionShape shape : shapes) {
    shape.batch = shape.kv_heads = 1;
    shape.causal = true;
    expect_same<Bf16>(shape);
    expect_same<Fp16>(shape);
    expect_same<float>(shape);
  }
}

/// Returns the reference's attention over `count` keys from `first` on, without a mask.
template <typename T>
Attention<T> attention_over(const AttentionShape& shape, std::int64_t first, std::int64_t count) {
  Attention<T> x(shape);
  x.shape.keys = count;
  const float *queries = x.qkv.data(), *keys = queries + first * x.width;
  reference::attention_forward(x.shape, x.part(queries, 0), x.part(keys, shape.heads),
                               x.part(keys, shape.heads + shape.kv_heads), x.result(x.out.data()),
                               x.log_sums.data());
  return x;
}

template <typename T>
void expect_merged() {
  TestDevice device;
  const AttentionShape shape{.batch = 2,
                             .heads = 3,
                             .kv_heads = 1,
                             .queries = 5,
                             .keys = 9,
                             .head_dim = 35,
                             .scale = 0.2F};
  const auto whole = attention_over<T>(shape, 0, 9);
  // The sum starts without any key, and so does the first part.
  const std::vector<float> zeros(whole.out.size()), no_keys(whole.log_sums.size(), -INFINITY);
  const auto out = on_device<T>(zeros);
  const DeviceArray<float> log_sums(no_keys);
  const auto merge = [&](const std::vector<float>& part, const std::vector<float>& part_log_sums) {
    const auto on_part = on_device<T>(part);
    const DeviceArray<float> on_part_log_sums(part_log_sums);
    cuda::merge_attention<T>(
        shape, {whole.template result<const T>(on_part.data()), on_part_log_sums.data(), 5},
        {whole.result(out.data()), log_sums.data(), 5}, device.context);
    device.stream.synchronize();
  };
  merge(zeros, no_keys);
  EXPECT_EQ(from_device(out), zeros);
  EXPECT_EQ(log_sums.values(), no_keys);
  for (const auto& part : {attention_over<T>(shape, 0, 4), attention_over<T>(shape, 4, 5)})
    merge(part.out, part.log_sums);
  expect_close(log_sums.values(), whole.log_sums, {.elementary = 16, .terms = 9});
  // Both parts were rounded to T.
  expect_stored(out, whole.out, {.epsilon = kEpsilonOf<T>, .terms = sizeof(T) == 2 ? 1 : 16});
}

TEST(AttentionOps, MergedPartsOfTheKeysGiveTheAttentionOverAll) {
  expect_merged<float>();
  expect_merged<Bf16>();
  expect_merged<Fp16>();
}

// Scores of +-2,000 overflow an exponential that is taken before the maximum is; the first two of 3
// queries see none of one key.
template <typename T>
void expect_edges() {
  TestDevice device;
  const AttentionShape steep{.batch = 1,
                             .heads = 1,
                             .kv_heads = 1,
                             .queries = 70,
                             .keys = 70,
                             .head_dim = 8,
                             .causal = true,
                             .scale = 100};
  const Attention<T> far(steep);
  const auto qkv = on_device<T>(far.qkv);
  const DeviceArray<T> out(far.out.size());
  const DeviceArray<float> log_sums(far.log_sums.size());
  const T* in = qkv.data();
  cuda::attention_forward<T>(steep, far.part(in, 0), far.part(in, 1), far.part(in, 2),
                             far.result(out.data()), log_sums.data(), device.context);
  for (const float value : from_device(out)) ASSERT_TRUE(std::isfinite(value));
  const AttentionShape blind{.batch = 1,
                             .heads = 1,
                             .kv_heads = 1,
                             .queries = 3,
                             .keys = 1,
                             .head_dim = 8,
                             .causal = true};
  const Attention<T> one(blind);
  const DeviceArray<T> dq(one.qkv.size());
  const auto dout = on_device<T>(one.dout);
  const T *read = out.data(), *d = dout.data();
  cuda::attention_forward<T>(blind, one.part(in, 0), one.part(in, 1), one.part(in, 2),
                             one.result(out.data()), log_sums.data(), device.context);
  cuda::attention_backward<T>(blind, one.part(in, 0), one.part(in, 1), one.part(in, 2),
                              one.result(read), log_sums.data(), one.result(d),
                              one.part(dq.data(), 0), one.part(dq.data(), 1),
                              one.part(dq.data(), 2), device.context);
  const auto values = from_device(out), gradients = from_device(dq);
  for (std::size_t i = 0; i < 16; ++i) EXPECT_EQ(values[i], 0);
  EXPECT_EQ(log_sums.values()[1], -std::numeric_limits<float>::infinity());
  // One key: its weight is 1 whatever q says.
  for (std::size_t row = 0; row < 3; ++row)
    for (std::size_t i = 0; i < 8; ++i) EXPECT_NEAR(gradients[row * 24 + i], 0, 0.02);
  for (std::size_t i = 0; i < 8; ++i) EXPECT_EQ(gradients[16 + i], from_device(dout)[16 + i]);
}

TEST(AttentionOps, SteepScoresAndBlindQueriesStayFinite) {
  expect_edges<float>();
  expect_edges<Bf16>();
  expect_edges<Fp16>();
}

TEST(AttentionOps, HeadsBeyondSharedMemoryAreRefused) {
  TestDevice device;
  const AttentionShape shape{
      .batch = 1, .heads = 1, .kv_heads = 1, .queries = 1, .keys = 1, .head_dim = 257};
  EXPECT_THROW(cuda::attention_forward<float>(shape, {}, {}, {}, {}, nullptr, device.context),
               Error);
}

// Compute capability 8.6 and 8.9 allow 99 KiB for a block. The emulation enforces the limit.
TEST(AttentionOps, WideHeadsFitTheSharedMemoryOfSmallerGpus) {
  ::setenv("STEPCAST_EMULATED_SHARED_MEMORY", "101376", 1);
  AttentionShape shape{
      .batch = 1, .heads = 2, .kv_heads = 1, .queries = 37, .keys = 41, .causal = true};
  for (const std::int64_t head_dim : {192, 256}) {
    shape.head_dim = head_dim;
    expect_same<float>(shape, with_least_shared_memory());
  }
  shape.queries = shape.keys = 17;
  expect_same<Bf16>(shape, with_least_shared_memory());
  expect_same<Fp16>(shape, with_least_shared_memory());
  ::unsetenv("STEPCAST_EMULATED_SHARED_MEMORY");
}

TEST(AttentionOfALargeBatch, RunsInPartsThatFitInAGrid) {
  DeviceFacts facts = device_facts();
  facts.most_blocks_in_z = 2;
  const AttentionShape shape{.batch = 5,
                             .heads = 2,
                             .kv_heads = 1,
                             .queries = 9,
                             .keys = 9,
                             .head_dim = 8,
                             .causal = true};
  expect_same<float>(shape, facts);
  expect_same<Bf16>(shape, facts);
}

}  // namespace
}  // namespace stepcast
