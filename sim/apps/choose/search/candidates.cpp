#include "sim/apps/choose/search/candidates.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <utility>

#include "sim/plan/schedules/schedules.h"

namespace stepcast {
namespace {

/// After a plan is simulated, the error of its estimate is used to correct the estimates of similar
/// plans. For each setting in features_of() in which two plans differ, the weight of that
/// correction is multiplied by the corresponding factor below. The factors are tuning choices, and
/// are lowest for settings that change the communication.
constexpr double kResemblance[] = {0.3, 0.2, 0.3, 0.3, 0.3, 0.15, 0.15,
                                   0.1, 0.3, 0.4, 0.5, 0.7, 0.4,  0.7};

}  // namespace

CandidateQueue::Features CandidateQueue::features_of(const Plan& plan) {
  const auto number = [](auto value) { return static_cast<std::int64_t>(value); };
  return {plan.tp,
          plan.cp,
          number(plan.cp_exchange),
          plan.experts.ranks,
          plan.experts.tensor_ranks,
          number(plan.experts.dispatcher),
          plan.experts.overlap,
          plan.zero_stage,
          plan.replicas.shard_group,
          plan.tp_overlap.has_value(),
          plan.pp,
          plan.virtual_stages,
          &find_schedule(plan) - schedule_table().data(),
          plan.micro_batch_size};
}

void CandidateQueue::apply(const Lesson& lesson, Entry& entry) {
  double weight = 1;
  for (std::size_t i = 0; i < lesson.features.size(); ++i)
    if (lesson.features[i] != entry.features[i]) weight *= kResemblance[i];
  const auto add = [&](Correction& correction, double value) {
    correction.sum += weight * value;
    correction.weight += weight;
  };
  add(entry.memory, lesson.memory);
  if (lesson.time) add(entry.time, *lesson.time);
}

double CandidateQueue::estimate(const Entry& entry) const {
  const double excess =
      entry.candidate.bound.likely_memory_share() + entry.memory.mean() - memory_limit_;
  // Move a plan back in the queue if it is expected to exceed the memory limit: each 1 % of GPU
  // memory above the limit adds 10 % to its estimated time, cost or energy.
  return entry.candidate.likely * (1 + entry.time.mean()) * (1 + 10 * std::max(excess, 0.0));
}

void CandidateQueue::push(Candidate candidate) {
  const Features features = features_of(candidate.plan);
  Entry& entry = entries_.emplace_back(Entry{std::move(candidate), features});
  for (const Lesson& lesson : lessons_) apply(lesson, entry);
  heap_.emplace_back(estimate(entry), entries_.size() - 1);
  std::ranges::push_heap(heap_, std::greater());
}

std::optional<double> CandidateQueue::best_estimate(double limit) {
  for (; !heap_.empty() && entries_[heap_.front().second].candidate.least > limit; ++discarded_)
    pop();
  if (heap_.empty()) return std::nullopt;
  return heap_.front().first;
}

Candidate CandidateQueue::pop() {
  std::ranges::pop_heap(heap_, std::greater());
  const std::size_t index = heap_.back().second;
  heap_.pop_back();
  return std::move(entries_[index].candidate);
}

std::optional<Candidate> CandidateQueue::pop_best(
    const std::function<bool(const Candidate&)>& suits, double most, double memory_share) {
  auto lowest = heap_.end();
  for (auto at = heap_.begin(); at != heap_.end(); ++at)
    if (const Entry& entry = entries_[at->second];
        (lowest == heap_.end() ? at->first <= most : *at < *lowest) &&
        entry.candidate.bound.likely_memory_share() + entry.memory.mean() <= memory_share &&
        suits(entry.candidate))
      lowest = at;
  if (lowest == heap_.end()) return std::nullopt;
  const std::size_t index = lowest->second;
  heap_.erase(lowest);
  std::ranges::make_heap(heap_, std::greater());
  return std::move(entries_[index].candidate);
}

void CandidateQueue::learn(const Candidate& candidate, std::optional<double> figure,
                           double memory_share) {
  Lesson& lesson = lessons_.emplace_back();
  lesson.features = features_of(candidate.plan);
  if (figure && candidate.likely > 0) lesson.time = *figure / candidate.likely - 1;
  lesson.memory = memory_share - candidate.bound.likely_memory_share();
  for (auto& [value, index] : heap_) {
    apply(lesson, entries_[index]);
    value = estimate(entries_[index]);
  }
  std::ranges::make_heap(heap_, std::greater());
}

std::optional<double> CandidateQueue::prune(double limit) {
  const auto least = [&](const Key& key) { return entries_[key.second].candidate.least; };
  discarded_ += static_cast<std::int64_t>(
      std::erase_if(heap_, [&](const Key& key) { return least(key) > limit; }));
  std::ranges::make_heap(heap_, std::greater());
  if (heap_.empty()) return std::nullopt;
  return least(std::ranges::min(heap_, {}, least));
}

}  // namespace stepcast
