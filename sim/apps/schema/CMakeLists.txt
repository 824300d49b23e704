stepcast_module(sim/apps/schema rl)
