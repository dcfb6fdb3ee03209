package contract

// DriverVariable is in the environment of each driver that package verify starts. No instance may have it.
const DriverVariable = "VERIFY_OF_DRIVER"
