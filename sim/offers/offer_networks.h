// Gives an offer's cluster the network that its provider states.
#pragma once

#include <string>

#include "sim/base/note.h"
#include "sim/run/offer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Replaces the topology of `offer` by JSON text with the kind and the speed of Offer::network:
/// "InfiniBand", "8x400G RoCE", "100 Gb/s per node". `warn` gets a message if the text is unknown,
/// or does not say whether its speed is per GPU or per node. Throws the errors of load_topology().
void apply_stated_network(Offer& offer, const Library& library, const NoteListener& warn);

}  // namespace stepcast
