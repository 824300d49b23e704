#include "sim/plan/teacher.h"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <utility>

#include "sim/plan/stage_plan.h"

namespace stepcast {

Teacher read_teacher(const JsonValue& value, Model model, Problems& problems) {
  Fields fields(value, problems);
  fields.child("model");
  Teacher teacher{.model = std::move(model)};
  constexpr std::array<std::string_view, 3> kPlaces = {"same_ranks", "own_ranks", "disk"};
  const std::string_view place = kPlaces[fields.choice("on", kPlaces, 0)];
  teacher.own_ranks = place == "own_ranks";
  if (place == "disk")
    fields.reject_as_unsupported(
        "on",
        "= \"disk\" is not expressed: logits that were written before training cost a step next to "
        "nothing; leave teacher out to predict it");
  teacher.temperature =
      fields.number("temperature", {.min = 0, .max = 1000, .exclude_min = true}, 1);
  teacher.hidden_weight = fields.number("hidden_weight", {.min = 0, .max = 1e6}, 0);
  fields.finish();
  return teacher;
}

std::vector<Problem> check_teacher(const Model& model, const Plan& plan, const Training& training) {
  if (!training.teacher) return {};
  const Model& teacher = training.teacher->model;
  std::vector<Problem> problems;
  const auto add = [&](std::string path, std::string message) {
    problems.push_back({.path = std::move(path), .message = std::move(message)});
  };
  if (teacher.composition || model.composition) {
    add("teacher.model",
        "and its student must be transformers without \"parts\"; leave teacher out");
    return problems;
  }
  if (teacher.vocab_size != model.vocab_size)
    add("teacher.model", "has " + std::to_string(teacher.vocab_size) + " words, and its student " +
                             std::to_string(model.vocab_size) +
                             ": they are compared word by word; take a teacher with the student's "
                             "vocabulary");
  if (teacher.experts.are_used())
    add("teacher.model",
        "has experts, which are not expressed for a teacher; take a dense one, or one whose dense "
        "layers are as many");
  if (teacher.more_predictions > 0 || model.more_predictions > 0)
    add(teacher.more_predictions > 0 ? "teacher.model.mtp_num_layers" : "model.mtp_num_layers",
        "predicts further tokens, which a teacher says nothing of; set it to 0");
  std::int64_t parts = plan.pp * plan.virtual_stages;
  if (training.teacher->own_ranks)
    parts = plan.stages ? std::ranges::count(plan.stages->parts, 0, &PartLayers::layers) : 0;
  if (parts == 0)
    add("teacher.on",
        "= \"own_ranks\" needs stages without layers of the student; for three of four say \"pp\": "
        "4, \"pipeline_layout\": \"E|||t*" +
            std::to_string(model.num_layers) + "L\" in the plan");
  if (teacher.num_layers < parts)
    add("plan.pp", "has " + std::to_string(parts) + " parts, and the teacher only " +
                       std::to_string(teacher.num_layers) + " layers for them; use fewer stages");
  return problems;
}

}  // namespace stepcast
