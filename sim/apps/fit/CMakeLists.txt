stepcast_module(sim/apps/fit/validation front)
stepcast_embed(validation_data sim/apps/fit/validation/data/*.csv)
stepcast_module(sim/apps/fit/calibration validation LIBRARIES Eigen3::Eigen)
