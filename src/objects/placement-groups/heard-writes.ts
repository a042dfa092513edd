/** Tells of each blob that comes to this disk, whoever sends it. */
import type { ChunkStore, BlobName, BlobWriter } from '../../storage/blobs/index.ts'

/** Returns the same store. It calls `onWritten` when a blob, or a chunk that was missing, is on disk. */
export function hearWrites(chunks: ChunkStore, onWritten: (blob: BlobName) => void): ChunkStore {
  const heard = (blob: BlobName, writer: BlobWriter): BlobWriter => ({
    get waitingBytes() {
      return writer.waitingBytes
    },
    write: writer.write,
    finish: (done) =>
      writer.finish(() => {
        done()
        onWritten(blob)
      }),
    drop: writer.drop,
  })
  return {
    ...chunks,
    begin: (blob, events) => heard(blob, chunks.begin(blob, events)),
    restore: (chunk, events) => heard(chunk.blob, chunks.restore(chunk, events)),
  }
}
