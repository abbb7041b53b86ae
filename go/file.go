package dtt

// #include <dtt.h>
import "C"

import "context"

// Upload is a message or a file of this node that no keeper has stored yet.
type Upload struct {
	// ID is that of the message, or of the file's first piece.
	ID MessageID
	// Note is the file's note, or the message's first 256 bytes.
	Note []byte
	// Size is that of the file or message, in bytes.
	Size uint64
	// Published is how many of those bytes this node has published. It is less than Size only for a file that is unfinished.
	Published uint64
	// Stored is how many of those bytes a keeper has acknowledged. It is 0 for a message, which is acknowledged as a whole.
	Stored uint64
}

// SavedFile tells how far a received file has come.
type SavedFile struct {
	// Note is what the sender has said of the file. Any member can say anything, so never use it as a path unchecked.
	Note []byte
	// Size is the file's size in bytes.
	Size uint64
	// Saved is how many of those bytes are in the folder.
	Saved uint64
	// Path is where the file is. It is empty unless the piece has made the file whole, and the file is verified.
	Path string
}

// SendFile publishes a file as a run of messages, with a note of up to 1,024 bytes, such as its name. Readers pass those messages to
// [Topic.SavePiece].
//
// It returns once the whole file is flushed to this node's log, which works offline. While members are connected, it goes at their
// pace. [Topic.Unconfirmed] shows the progress. Afterward, [Node.Sync] waits until a keeper has the file.
//
// After a kill, or if the context has ended, call it again with the same file and note. If the node has kept its id, the call
// continues behind the last piece in the log.
//
// Errors:
//   - [ErrInvalidArgument]: the topic has no log, the file cannot be opened or changes while it is read, or the note is too long.
//   - [ErrSystem]: [WithLogSize] is too small for the file, on this node or on every connected keeper, or the disk has failed.
//   - [ErrRefused]: the topic is managed, and this node may not write.
//   - [ErrClosed]: the topic is closed.
func (t *Topic) SendFile(ctx context.Context, path string, note []byte) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_send_file(t, text(path), data(note), C.size_t(len(note)), C.DTT_FOREVER, err)
	})
}

// Unconfirmed lists this node's messages and files that no keeper has stored yet: at most limit, the oldest first.
//
// It asks no other member, so it works offline. With a log, it includes earlier runs. A row also leaves the list when this node's own
// log trims it, so an empty list is no proof of delivery. For that, call [Node.Sync].
func (t *Topic) Unconfirmed(ctx context.Context, limit uint) ([]Upload, error) {
	var list *C.dtt_uploads_t
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_unconfirmed(t, C.size_t(limit), &list, err)
	})
	if err != nil {
		return nil, err
	}
	defer C.dtt_uploads_free(list)
	var uploads []Upload
	for i := range C.dtt_uploads_count(list) {
		uploads = append(uploads, newUpload(C.dtt_uploads_get(list, i)))
	}
	return uploads, nil
}

func newUpload(upload *C.dtt_upload_t) Upload {
	var length C.size_t
	note := C.dtt_upload_note(upload, &length)
	return Upload{
		ID: MessageID{
			Author:  nodeID(C.dtt_upload_author(upload)),
			Session: uint64(C.dtt_upload_session(upload)),
			Number:  uint64(C.dtt_upload_number(upload)),
		},
		Note:      copied(note, length),
		Size:      uint64(C.dtt_upload_size(upload)),
		Published: uint64(C.dtt_upload_published(upload)),
		Stored:    uint64(C.dtt_upload_stored(upload)),
	}
}

// SavePiece saves a received piece of a file in a folder, and tells how far that file has come. The result is nil if the message is no
// piece.
//
// It returns when the piece is on disk. Pieces may come in any order, and more than once. With the last piece, the file is verified, and
// the result has its Path. The folder is made if need be, and only one process may save into it.
//
// The error is [ErrInvalidArgument] if the topic has no log, [ErrSystem] if the folder cannot be written, and [ErrClosed] if the topic is
// closed. After [ErrSystem], the call can be repeated.
func (t *Topic) SavePiece(ctx context.Context, message Received, folder string) (*SavedFile, error) {
	author, content := message.Author, message.Content
	var file *C.dtt_file_t
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_save_piece_of(t, data(author[:]), C.size_t(len(author)), C.bool(message.IsSigned),
			data(content), C.size_t(len(content)), text(folder), &file, err)
	})
	if err != nil || file == nil {
		return nil, err
	}
	defer C.dtt_file_free(file)
	var length C.size_t
	note := C.dtt_file_note(file, &length)
	return &SavedFile{
		Note:  copied(note, length),
		Size:  uint64(C.dtt_file_size(file)),
		Saved: uint64(C.dtt_file_saved(file)),
		Path:  C.GoString(C.dtt_file_path(file)),
	}, nil
}
