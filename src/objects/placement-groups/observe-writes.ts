/** Wraps a chunk store to report every completed write. */
import type { ChunkStore, BlobName, BlobWriter } from '../../storage/blobs/index.ts'

/** `onWritten` is called when a blob or a repaired chunk is on disk. */
export function observeWrites(chunks: ChunkStore, onWritten: (blob: BlobName) => void): ChunkStore {
  const observed = (blob: BlobName, writer: BlobWriter): BlobWriter => ({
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
    begin: (blob, events) => observed(blob, chunks.begin(blob, events)),
    restore: (chunk, events) => observed(chunk.blob, chunks.restore(chunk, events)),
  }
}
