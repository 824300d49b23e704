// Linear layers on every token, with an activation between them: a projector from one width to
// another.
#include <array>

#include "sim/model/layers/images.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {

PartBuild read_dense(Fields& fields, Problems&) {
  constexpr std::array<std::string_view, 3> kFunctions = {"gelu", "relu", "silu"};
  std::vector<std::int64_t> widths;
  if (const auto list = fields.required_child("widths", "a list of widths [4096, 4096]"))
    for (const JsonValue& width : list->elements()) {
      if (const auto number = width.as_integer(); number && *number >= 1 && *number <= 10'000'000)
        widths.push_back(*number);
      else
        fields.reject("widths", "must be whole numbers from 1 to 10,000,000");
    }
  const auto function =
      static_cast<KernelArguments::Function>(fields.choice("activation", kFunctions, 0));
  const bool flatten = fields.boolean("flatten", false);
  const bool last_activation = fields.boolean("last_activation", false);
  return [=](GraphBuilder& graph, const std::vector<Flow>& inputs) {
    Flow flow = only_input(graph, inputs);
    if (flatten) flow = {.tensor = flow.tensor, .features = flow.elements()};
    if (flow.form == Flow::Form::kPlanes && flow.positions() > 1)
      throw Error(ErrorKind::kInput, "needs tokens, but its input is feature maps of " +
                                         std::to_string(flow.height) + " x " +
                                         std::to_string(flow.width) +
                                         " positions; set flatten, or end the preceding entry of "
                                         "model.parts with mean_pooling over all positions");
    flow.form = Flow::Form::kTokens;
    keep_whole(graph);
    for (std::size_t i = 0; i < widths.size(); ++i) {
      const std::string name = "dense" + std::to_string(i + 1);
      if (i > 0) flow = add_function(graph, name + ".activation", flow, function);
      flow.tensor = graph.linear({.name = name,
                                  .input = flow.tensor,
                                  .rows = graph.shape().batch * flow.positions(),
                                  .inputs = flow.features,
                                  .outputs = widths[i],
                                  .bias = true});
      flow.features = widths[i];
    }
    if (last_activation) flow = add_function(graph, "activation", flow, function);
    return std::vector{flow};
  };
}

}  // namespace stepcast
