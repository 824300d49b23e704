// The heads of a student that learns the last hidden states of its teacher beside its words, and
// of that teacher [Jiao et al. 2020, TinyBERT].
#pragma once

#include "sim/model/operators.h"

namespace stepcast {

/// Returns head_graph() with a second loss: `weight` times the mean squared error between the
/// teacher's hidden states and the student's, which a trained matrix takes to the teacher's width.
OperatorGraph head_that_learns_states(const Model& model, const LocalShape& shape, double weight);
/// Returns teaching_head_graph(), which leaves its hidden states as well.
OperatorGraph head_that_teaches_states(const Model& model, const LocalShape& shape);

}  // namespace stepcast
