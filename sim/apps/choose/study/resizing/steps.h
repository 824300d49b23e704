// The steps of resize_network(), in the order in which it calls them. Each step compares the edited
// topology with the original (NetworkEdit::base()), and requires that both have NICs.
#pragma once

#include "sim/apps/choose/study/resizing/resizing.h"

namespace stepcast {

/// Removes the topology's switch model and its configured price if the switch is built for a
/// network technology other than `kind`. The catalog's default switch then applies.
void drop_foreign_switch(NetworkEdit& edit, const NetworkKind& kind);

/// Adapts the switch model and its ports to the new NIC speed and number of network planes. Also
/// scales the prices that the topology specifies for switches or cables.
void follow_port_speed(NetworkEdit& edit);

/// Selects ECMP Ethernet switches if the network type `kind` uses ECMP but the fabric does not
/// specify that routing. In a rail-only fabric, one rail of `nodes` nodes may not fit on a single
/// switch. Each rail then gets leaves and spines, with ECMP between them.
void choose_ecmp_switches(NetworkEdit& edit, const NetworkKind& kind, std::int64_t nodes);

/// Adds a note if the price quoted for the original topology's switch is still applied although the
/// switch has changed.
void note_kept_quote(NetworkEdit& edit);

/// Scales the configured bandwidths of switch-to-switch links by the same factor as the NIC
/// bandwidth.
void follow_link_speeds(NetworkEdit& edit);

/// Sets the number of NICs per leaf switch, or per router in a dragonfly, to `nics`. Does nothing
/// if the user varies the number of nodes per leaf or router.
void set_nics_per_leaf(NetworkEdit& edit, std::int64_t nics);

/// Adjusts the number of NICs per leaf switch, and resizes the uplinks, pods and spines to match. A
/// leaf that used all its ports grows to the new port limit if the first `nodes` nodes then need
/// fewer leaves. A leaf that exceeds the new limit shrinks. Any other leaf keeps its size.
void follow_leaves(NetworkEdit& edit, std::int64_t nodes);

/// Regroups the GPUs into NVSwitch nodes of `value` GPUs each, keeping the NICs and their network.
/// Also accepts a topology without NICs. Throws Error(kUsage) if the node cannot be scaled.
void regroup_nodes(NetworkEdit& edit, const std::string& value);

/// Restores the server's purchase price if overriding the node's hardware has cleared it. The
/// original price is scaled by the number of GPUs, and adjusted by the difference in the NICs'
/// catalog prices. Unlike most functions here, this one also accepts a topology without NICs.
void follow_server_price(NetworkEdit& edit);

}  // namespace stepcast
