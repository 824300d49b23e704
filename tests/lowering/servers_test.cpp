// Parameter servers, as the lowering divides weights over them.
#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>

#include "sim/lowering/replicas/server_groups.h"

namespace stepcast {
namespace {

using Tensors = std::vector<std::pair<std::string, Bytes>>;

// The 161 tensors of ResNet-50, named as torchvision names them, in fp32.
Tensors resnet50() {
  Tensors tensors;
  const auto add = [&](const std::string& name, std::int64_t numbers) {
    tensors.emplace_back(name, Bytes(4 * numbers));
  };
  const auto add_norm = [&](const std::string& name, std::int64_t channels) {
    add(name + ".weight", channels);
    add(name + ".bias", channels);
  };
  add("conv1.weight", 64 * 3 * 49);
  add_norm("bn1", 64);
  std::int64_t in = 64;
  std::int64_t middle = 64;
  int layer = 1;
  for (const int blocks : {3, 4, 6, 3}) {
    for (int block = 0; block < blocks; ++block) {
      const std::string name = "layer" + std::to_string(layer) + "." + std::to_string(block) + ".";
      const std::int64_t out = 4 * middle;
      add(name + "conv1.weight", in * middle);
      add_norm(name + "bn1", middle);
      add(name + "conv2.weight", 9 * middle * middle);
      add_norm(name + "bn2", middle);
      add(name + "conv3.weight", middle * out);
      add_norm(name + "bn3", out);
      if (block == 0) {
        add(name + "downsample.0.weight", in * out);
        add_norm(name + "downsample.1", out);
      }
      in = out;
    }
    middle *= 2;
    ++layer;
  }
  add("fc.weight", 2048 * 1000);
  add("fc.bias", 1000);
  return tensors;
}

// The expected values are the largest server's load over the mean, derived from BytePS's rule.
TEST(Servers, ThatAHashFillsAreUneven) {
  const Tensors tensors = resnet50();
  EXPECT_EQ(tensors.size(), 161U);
  for (const auto& [servers, over_mean] :
       {std::pair{2, 1.063}, std::pair{4, 1.425}, std::pair{8, 1.620}, std::pair{16, 1.915}}) {
    const std::vector<double> shares = hashed_shares(tensors, servers);
    EXPECT_NEAR(std::accumulate(shares.begin(), shares.end(), 0.0), 1, 1e-9);
    EXPECT_NEAR(*std::max_element(shares.begin(), shares.end()) * servers, over_mean, 1e-3);
  }
}

}  // namespace
}  // namespace stepcast
