// Models made of parts that learn several tasks.
#include "sim/model/tasks.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

namespace stepcast {
namespace {

TEST(Tasks, HaveHeadsOfTheirOwn) {
  Problems problems;
  const std::string file = std::string(STEPCAST_SOURCE_DIR) + "/models/tiny-resnet-tasks.json";
  const Model model = read_model(read_json_file(file).root(), problems);
  problems.raise_if_any();
  const Composition& composition = *model.composition;
  const std::vector<OperatorGraph> pieces = pieces_of(model, {.batch = 1, .seq_len = 1});
  double flops = 0;
  for (const Task& task : composition.tasks)
    for (const Operator& op : head_of_task(task, pieces.back()).operators)
      if (op.name == task.name + ".classes")
        flops += task.share * 2 * 32 * (task.name == "distance" ? 20 : 10);
  EXPECT_EQ(flops, 2 * 32 * 12.5);
  // Three of four microbatches are for the first task, and they are the last ones.
  std::string drawn;
  for (std::uint32_t i = 0; i < 8; ++i) drawn += std::to_string(task_of(model, i, 8));
  EXPECT_EQ(drawn, "11000000");
}

TEST(Tasks, AreDrawnInAnOrderThatKeepsEveryMicrobatch) {
  std::vector<std::uint32_t> order = drawn_order(1, 8);
  EXPECT_NE(order, drawn_order(2, 8));
  EXPECT_EQ(order.back(), 7u);
  std::ranges::sort(order);
  EXPECT_EQ(order, (std::vector<std::uint32_t>{0, 1, 2, 3, 4, 5, 6, 7}));
  EXPECT_EQ(drawn_order(1, 1), std::vector<std::uint32_t>{0});
}

}  // namespace
}  // namespace stepcast
