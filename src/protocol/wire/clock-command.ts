/**
 * The command by which the leader records the time, so that revisions can be dated later. The time is in the command
 * header. The body is the leader's term (u64, little-endian); in any other term the command is a no-op. The format is
 * persisted and frozen.
 */
import { EMPTY, type Result, type Term } from '../../platform/base/index.ts'
import { finishReader, finishWriter, getTerm, putCount, startReader, startWriter } from './reader-writer.ts'

export type ClockNote = { readonly term: Term }

export function encodeClockNote({ term }: ClockNote): Uint8Array {
  const writer = startWriter(8)
  putCount(writer, term)
  return finishWriter(writer)[0] ?? EMPTY
}

export function decodeClockNote(bytes: Uint8Array): Result<ClockNote> {
  const reader = startReader(bytes)
  return finishReader(reader, 'a note of the time', { term: getTerm(reader) })
}
