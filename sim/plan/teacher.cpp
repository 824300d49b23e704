#include "sim/plan/teacher.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/model/composition.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {

std::vector<Problem> check_teacher(const Model& model, const Plan& plan, const Training& training) {
  if (!training.teacher) return {};
  const Model& teacher = training.teacher->model;
  std::vector<Problem> problems;
  const auto add = [&](std::string path, std::string message, bool unsupported = false) {
    problems.push_back(
        {.path = std::move(path), .message = std::move(message), .unsupported = unsupported});
  };
  const std::optional<LanguageHead> taught = head_of(teacher), own = head_of(model);
  if (!taught)
    add("teacher.model",
        "must end in a single lm_head over the vocabulary of its embedding; use another teacher");
  if (!taught || !own) return problems;
  if (taught->tokens != own->tokens || counted_in(teacher) != counted_in(model))
    add("teacher.model",
        "computes logits for different tokens than its student; both must read the same samples "
        "and texts");
  if (teacher.num_logits() != model.num_logits())
    add("teacher.model",
        "has " + std::to_string(teacher.num_logits()) +
            " vocabulary entries, but the student has " + std::to_string(model.num_logits()) +
            "; distillation compares their logits, so use a teacher with the student's vocabulary");
  const bool runs = training.teacher->runs();
  if (training.teacher->top_k > model.num_logits())
    add("teacher.top_k", "= " + std::to_string(training.teacher->top_k) + " must be at most the " +
                             std::to_string(model.num_logits()) +
                             " vocabulary entries of the model; 64 is usual");
  if (runs && teacher.experts.are_used())
    add("teacher.model",
        "has experts, which are not supported in a teacher that runs; use a dense one, or on "
        "\"disk\"",
        true);
  if (runs && teacher.more_predictions > 0)
    add("teacher.model.mtp_num_layers",
        "enables multi-token prediction, which a student does not learn; set it to 0");
  std::int64_t parts = plan.pp * plan.virtual_stages;
  if (training.teacher->own_ranks)
    parts = plan.stages ? std::ranges::count(plan.stages->parts, 0, &PartLayers::layers) : 0;
  if (parts == 0)
    add("teacher.on",
        "= \"own_ranks\" needs pipeline stages that hold no student layers; for example, to give "
        "the teacher three of four stages, set "
        "\"pp\": 4, \"pipeline_layout\": \"E|||t*" +
            std::to_string(model.num_layers) + "L\" in the plan");
  if (runs && teacher.num_layers < parts)
    add("plan.pp", "has " + std::to_string(parts) + " virtual stages, but the teacher has only " +
                       std::to_string(teacher.num_layers) + " layers for them; use fewer stages");
  return problems;
}

}  // namespace stepcast
