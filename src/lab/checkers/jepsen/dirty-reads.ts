/** Finds dirty reads: aborted (G1a), intermediate (G1b) and never-written values. */
import type { Anomaly } from './anomalies.ts'
import type { Transaction, Version } from './transactions.ts'

export function* dirtyReads(reads: Iterable<Transaction>): Generator<Anomaly, void> {
  for (const reader of reads) {
    for (const step of reader.steps) {
      if (step.type !== 'read') continue
      for (const version of step.seen) if (version.writer?.end !== 'ok') yield* uncommitted(version, reader)
      const last = step.seen.at(-1)
      if (last !== undefined && last.writer !== reader) yield* intermediate(last, reader)
    }
  }
}

function* uncommitted({ key, value, writer }: Version, reader: Transaction): Generator<Anomaly, void> {
  if (writer === undefined)
    yield {
      name: 'garbage-read',
      explanation: `${key.name} was read with ${value}, which no transaction wrote`,
      lines: [reader.line],
    }
  // An indeterminate transaction counts as committed once its write is read.
  else if (writer.end === 'fail')
    yield {
      name: 'G1a',
      explanation: `${key.name} was read with ${value}, which an aborted transaction wrote`,
      lines: [writer.line, reader.line],
    }
}

function* intermediate({ key, value, writer }: Version, reader: Transaction): Generator<Anomaly, void> {
  const final = writer?.steps.findLast((step) => step.type === 'write' && step.key === key)
  if (writer === undefined || final?.type !== 'write' || final.version.value === value) return
  yield {
    name: 'G1b',
    explanation: `${key.name} was read with ${value}, after which the same transaction wrote ${final.version.value}`,
    lines: [writer.line, reader.line],
  }
}

/** The anomaly of a transaction that read a value before it wrote that value itself. */
export function futureRead(line: number, { key, value }: Version): Anomaly {
  return {
    name: 'internal',
    explanation: `it read ${key.name} with ${value} before it wrote that itself`,
    lines: [line],
  }
}
