//go:build !linux && !darwin

package drain

func readSendQueue(int) sendQueue { return sendQueue{} }
