#include "sim/model/tasks.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "sim/base/numerics/random_draws.h"

namespace stepcast {

std::span<const Task> tasks_of(const Model& model) { return composition_of(model).tasks; }

OperatorGraph head_of_task(const Task& task, const OperatorGraph& head) {
  OperatorGraph own = head;
  std::erase_if(own.operators, [&](const Operator& op) {
    return std::ranges::find(task.parts, part_of(op)) == task.parts.end();
  });
  return own;
}

std::uint32_t task_of(const Model& model, std::int64_t number, std::int64_t count) {
  const std::span<const Task> tasks = tasks_of(model);
  double left = (static_cast<double>(count - number) - 0.5) / static_cast<double>(count);
  std::uint32_t task = 0;
  while (task + 1 < tasks.size() && left >= tasks[task].share) left -= tasks[task++].share;
  return task;
}

// Shuffles by hand, because the result of std::shuffle differs between standard libraries.
std::vector<std::uint32_t> drawn_order(std::uint64_t seed, std::uint32_t microbatches) {
  std::vector<std::uint32_t> order(microbatches);
  std::iota(order.begin(), order.end(), 0);
  RandomDraws draws(seed);
  for (std::uint32_t left = microbatches - 1; left > 1; --left)
    std::swap(order[left - 1], order[draws.next() % left]);
  return order;
}

double mean_seq_len(const Model& model, std::int64_t seq_len) {
  auto mean = static_cast<double>(seq_len);
  for (const Task& task : tasks_of(model))
    mean -= task.share * static_cast<double>(seq_len - task.seq_len.value_or(seq_len));
  return mean;
}

}  // namespace stepcast
