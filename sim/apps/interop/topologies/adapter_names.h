// Extracts host names from the node descriptions of InfiniBand adapters. rdma-ndd writes "HOST
// ADAPTER" by default, but clusters may use other formats, and a node name map can hold any text.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

struct AdapterName {
  std::string host;
  std::string adapter;  ///< the adapter, such as "mlx5_0"; empty if only a host is named
  /// False for generic descriptions that many hosts may share, such as the factory default or
  /// "localhost HCA-1".
  bool identifies_host = true;
};

/// Splits an adapter's description into host and adapter names. Accepts forms such as "gpu01
/// mlx5_0", "gpu01/mlx5_0", "gpu01-ib0" and "mlx5_0 gpu01".
AdapterName split_adapter_name(std::string_view description);

/// Returns the text before the first digit of a host's name, which hosts of the same type share.
std::string_view host_name_stem(std::string_view name);

/// Removes the last numbering suffix from a host name. For example, "rack1-tray07", "rack1-7" and
/// "rack1b" all become "rack1".
std::string_view without_last_counter(std::string_view name);

}  // namespace stepcast
