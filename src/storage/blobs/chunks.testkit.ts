/** Test helpers for the blob store: a simulated machine with small chunks, and whole-blob reads and writes. */
import assert from 'node:assert/strict'
import { concatBytes, toHex, type Result } from '../../platform/base/index.ts'
import { createSimulation, type SimProcess, type Simulation } from '../../lab/index.ts'
import { createChunkStore, type ChunkStore, type BlobName, type BlobReader } from './index.ts'
import type { Sizes } from './layout.ts'

/** Small sizes, so that short blobs span several chunks and blocks. */
export const SIZES = { chunkBytes: 40, blockBytes: 10 } as const

export type Bench = { readonly simulation: Simulation; readonly server: SimProcess; store: ChunkStore }

export function bench(seed = 1, sizes: Sizes = SIZES): Bench {
  const simulation = createSimulation({ seed })
  const server = simulation.process('a')
  return { simulation, server, store: createChunkStore(server.world, 'files', sizes) }
}

/** Runs an operation and returns its result, or undefined if the process died first. */
export function ask<T>({ simulation }: Bench, start: (done: (result: T) => void) => void): T | undefined {
  let result: { readonly is: T } | undefined
  start((got) => (result = { is: got }))
  simulation.run({ until: () => result !== undefined })
  return result?.is
}

export const blob = (name: number, group = 7): BlobName => ({ group, id: toHex(new Uint8Array(16).fill(name)) })

/** Bytes of which no two blocks are the same. */
export const contentOf = (sizeBytes: number, salt = 0): Uint8Array =>
  Uint8Array.from({ length: sizeBytes }, (_, at) => (at * 31 + (at >> 3) + salt) & 0xff)

/** Writes the content in pieces, respecting backpressure. Returns whether it became durable. */
export function write(b: Bench, name: BlobName, content: Uint8Array, pieceBytes = 7): boolean {
  return (
    ask<boolean>(b, (done) => {
      let at = 0
      const proceed = (): void => {
        while (at < content.length) {
          const piece = content.slice(at, at + pieceBytes)
          at += piece.length
          if (!writer.write(piece)) return
        }
        writer.finish(() => done(true))
      }
      const writer = b.store.begin(name, { onRoom: proceed, onFailure: () => done(false) })
      proceed()
    }) === true
  )
}

export function read(b: Bench, name: BlobName, from: number, to: number): Result<Uint8Array> | undefined {
  const reading: BlobReader = b.store.read(name, from, to)
  const blobs: Uint8Array[] = []
  return ask<Result<Uint8Array>>(b, (done) => {
    const next = (): void =>
      reading.next((piece) => {
        if (!piece.ok) return done(piece)
        if (piece.value.length === 0) return done({ ok: true, value: concatBytes(blobs) })
        blobs.push(piece.value)
        return next()
      })
    next()
  })
}

export const listed = (b: Bench, group = 7): readonly string[] => {
  const names = ask<Parameters<Parameters<ChunkStore['list']>[1]>[0]>(b, (done) => b.store.list(group, done))
  assert.ok(names?.ok)
  return names.value.map((chunk) => `${chunk.blob.id.slice(0, 2)}-${chunk.number}`)
}
