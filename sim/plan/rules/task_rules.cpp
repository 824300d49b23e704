#include "sim/plan/rules/task_rules.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <string>
#include <utility>

#include "sim/base/quantity_text.h"
#include "sim/model/cut_graph.h"
#include "sim/model/tasks.h"
#include "sim/plan/rules/schedule_rules.h"

namespace stepcast {
namespace {

class TaskCheck {
 public:
  TaskCheck(const Model& model, const Plan& plan, const Training& training)
      : model_(model), plan_(plan), training_(training), tasks_(tasks_of(model)) {}

  std::vector<Problem> run() && {
    for (const Task& task : tasks_) check_length(task);
    if (plan_.between_sites.own_tasks)
      check_sites();
    else if (!tasks_.empty())
      check_microbatches();
    return std::move(problems_);
  }

 private:
  void add(const char* path, std::string message) {
    problems_.push_back({.path = path, .message = std::move(message)});
  }

  void check_length(const Task& task) {
    if (!task.seq_len) return;
    const std::string length =
        "seq_len = " + std::to_string(*task.seq_len) + " of task " + task.name;
    if (*task.seq_len > training_.seq_len)
      add("training.seq_len", "= " + std::to_string(training_.seq_len) +
                                  " must cover the longest sequences of any task; raise it to " +
                                  length);
    if (plan_.sequence_parallel && *task.seq_len % plan_.tp != 0)
      add("plan.tp", "= " + std::to_string(plan_.tp) + " must divide " + length +
                         " with sequence_parallel; or turn sequence_parallel off");
  }

  void check_microbatches() {
    if (!batch_divides(plan_, training_)) return;
    const std::int64_t count = microbatches(plan_, training_);
    if (const std::string why = why_shares_are_missed(count); !why.empty())
      add("training.global_batch_size",
          "= " + std::to_string(training_.global_batch_size) + " gives a replica " +
              std::to_string(count) + " microbatches, and " + why +
              "; use a larger batch, or a smaller dp or micro_batch_size");
  }

  void check_sites() {
    const char* const path = "plan.between_sites.own_tasks";
    if (tasks_.empty())
      return add(path, "needs a multi-task model; define model.tasks, or remove own_tasks");
    if (const std::string why = why_shares_are_missed(plan_.sites); !why.empty())
      add("plan.sites", "= " + std::to_string(plan_.sites) +
                            " does not suit model.tasks: sites are divided among the tasks in "
                            "proportion to their shares, and " +
                            why + "; use more sites, or other shares");
    const OperatorGraph heads = pieces_of(model_, {.batch = 1, .seq_len = 1}).back();
    std::set<std::string> taken;
    for (const Task& task : tasks_) {
      const OperatorGraph head = without_unread_weights(head_of_task(task, heads));
      for (const Weight& weight : head.weights)
        if (weight.home == WeightHome::kGraph && !taken.insert(weight.name).second)
          return add(path, "can't merge " + weight.name +
                               " across sites, because the output heads of several model.tasks "
                               "share this weight; give each task its own head in model.parts");
    }
  }

  /// Returns why `count` microbatches or sites cannot be divided among the tasks in their requested
  /// proportions, or "" if they can. The reported throughput assumes those proportions.
  std::string why_shares_are_missed(std::int64_t count) const {
    std::vector<double> shares(tasks_.size());
    for (std::int64_t i = 0; i < count; ++i)
      shares[task_of(model_, i, count)] += 1 / static_cast<double>(count);
    double mean = 0;
    for (std::size_t i = 0; i < tasks_.size(); ++i) {
      if (shares[i] == 0) return "none is assigned to task " + tasks_[i].name;
      mean += shares[i] * static_cast<double>(tasks_[i].seq_len.value_or(training_.seq_len));
    }
    const double wanted = mean_seq_len(model_, training_.seq_len);
    if (std::abs(mean / wanted - 1) <= 0.01) return "";
    return "their sequences have " + number_text(mean, 4) +
           " tokens on average, more than 1 % off the " + number_text(wanted, 4) +
           " that the shares imply";
  }

  const Model& model_;
  const Plan& plan_;
  const Training& training_;
  std::span<const Task> tasks_;
  std::vector<Problem> problems_;
};

}  // namespace

std::vector<Problem> check_tasks(const Model& model, const Plan& plan, const Training& training) {
  return TaskCheck(model, plan, training).run();
}

}  // namespace stepcast
