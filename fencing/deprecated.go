package fencing

// FillerUUID is the former name of [IsFillerUUID].
//
// Deprecated: Use [IsFillerUUID] instead.
func FillerUUID(s string) bool { return IsFillerUUID(s) }

// Orders is the former name of [UUIDByteOrders].
//
// Deprecated: Use [UUIDByteOrders] instead.
func Orders(uuid string) [][16]byte { return UUIDByteOrders(uuid) }
