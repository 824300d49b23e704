// The tables of the fields of a transformer; tools/manual/models.md lists them.
#pragma once

#include "sim/base/fields/field_table.h"
#include "sim/model/model.h"

namespace stepcast {

/// Topics of model fields. The others have none.
inline constexpr std::string_view kAttentionFields = "attention", kMoeFields = "experts";

FieldTable<Model> model_fields();
/// Returns the fields of an element of "layers".
FieldTable<LayerRun> layer_run_fields();

/// Reads the fields of `table`, which is model_fields() or some of its rows, and checks those of
/// latent attention and MoE.
void read_model_fields(FieldTable<Model> table, Fields& fields, Problems& problems, Model& model);

/// Checks the fields of a layer against each other, once all of them have been read.
void check_layer_fields(Fields& fields, const Model& model);

}  // namespace stepcast
