package backlog

// Room is the former name of [MaxLines].
//
// Deprecated: Use [MaxLines] instead.
const Room = MaxLines

// OutliveReader is the former name of [SurviveBrokenPipe].
//
// Deprecated: Use [SurviveBrokenPipe] instead.
func OutliveReader() { SurviveBrokenPipe() }
