// Tests the old and the new names of SimGrid's API with mocks, since only one version is installed.
#include "sim/network/simgrid/simgrid_names.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

/// A mock network zone that records its calls.
struct Zone {
  std::string asked;
  double value = 0;

 protected:
  Zone* note(const std::string& what, const std::string& name, double given) {
    asked = what + " " + name;
    value = given;
    return this;
  }
};

/// SimGrid 3.32.
struct EarlierZone : Zone {
  Zone* create_host(const std::string& name, double speed) { return note("host", name, speed); }
  Zone* create_link(const std::string& name, double rate) { return note("link", name, rate); }
};

/// SimGrid 4.1, where the earlier names are deprecated.
struct LaterZone : Zone {
  Zone* add_host(const std::string& name, double speed) { return note("host", name, speed); }
  Zone* add_link(const std::string& name, double rate) { return note("link", name, rate); }
  [[deprecated]] Zone* create_host(const std::string&, double) { return nullptr; }
  [[deprecated]] Zone* create_link(const std::string&, double) { return nullptr; }
};

template <typename T>
class SimgridNames : public testing::Test {};
using Zones = testing::Types<EarlierZone, LaterZone>;
TYPED_TEST_SUITE(SimgridNames, Zones);

TYPED_TEST(SimgridNames, AddHostsAndLinksToAZone) {
  TypeParam zone;
  EXPECT_EQ(add_host(zone, "gpu", 1e9), &zone);
  EXPECT_EQ(zone.asked, "host gpu");
  EXPECT_EQ(zone.value, 1e9);
  EXPECT_EQ(add_link(zone, "nvlink", 4e11), &zone);
  EXPECT_EQ(zone.asked, "link nvlink");
  EXPECT_EQ(zone.value, 4e11);
}

}  // namespace
}  // namespace stepcast
