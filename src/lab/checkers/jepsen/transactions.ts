/**
 * Parses transactions into the versions that they wrote and read. Values are unique per key, so each identifies its
 * writer.
 */
import { type Edn, nameOf, printEdn } from './edn.ts'
import type { Recorded } from './operations.ts'
import { HistoryParseError } from './parse-error.ts'

export type Key = { readonly name: string; readonly versions: Map<string, Version> }

/** An element of a list, or a value of a register. */
export type Version = { readonly key: Key; readonly value: string; writer: Transaction | undefined }

export type Step =
  | { readonly type: 'write'; readonly key: Key; readonly version: Version }
  /** `seen` is what the read returned; empty if the key had no value. */
  | { readonly type: 'read'; readonly key: Key; readonly seen: readonly Version[] }

export type Transaction = {
  /** The transaction's index among all transactions, sorted by invocation. */
  readonly at: number
  readonly line: number
  readonly end: Recorded['end']
  /** An indeterminate transaction has only writes, because its reads are unknown. */
  readonly steps: readonly Step[]
  /** The positions of the transaction's invocation and completion in the history. */
  readonly invoked: number
  readonly completed: number
}

export type Transactions = {
  readonly all: readonly Transaction[]
  /**
   * Why the check is inconclusive: a value was written to a key twice, which makes reads ambiguous. Such keys are
   * skipped.
   */
  readonly undecided: string | undefined
}

export type Notation = {
  /** The name of the write micro-operation in Elle's notation: `append` or `w`. */
  readonly write: string
  /** The versions in a read's result, or undefined if it is malformed. */
  readonly seen: (value: Edn) => readonly Edn[] | undefined
  /** An example of a read for error messages, such as `[:r KEY LIST]`. */
  readonly read: string
}

/** Parses recorded operations, in any order, into transactions. Throws `HistoryParseError`. */
export function transactionsOf(recorded: Iterable<Recorded>, notation: Notation): Transactions {
  const keys = new Map<string, Key>()
  const all: (Omit<Transaction, 'at' | 'steps'> & { at: number; steps: readonly Step[] })[] = []
  for (const one of recorded) {
    const { line, end, invoked, completed } = one
    all.push({ at: 0, line, end, steps: stepsOf(one, notation, keys), invoked, completed })
  }
  all.sort((a, b) => a.invoked - b.invoked)
  const unclear = new Set<Key>()
  let undecided: string | undefined
  for (const [at, transaction] of all.entries()) {
    transaction.at = at
    for (const step of transaction.steps) {
      if (step.type !== 'write') continue
      const { key, value, writer } = step.version
      if (writer === undefined) {
        step.version.writer = transaction
        continue
      }
      unclear.add(key)
      const where = writer === transaction ? `line ${writer.line}` : `lines ${writer.line} and ${transaction.line}`
      undecided ??= `${value} is written to ${key.name} twice, in ${where}: a read does not tell which write it saw`
    }
  }
  if (unclear.size > 0)
    for (const transaction of all) transaction.steps = transaction.steps.filter(({ key }) => !unclear.has(key))
  return { all, undecided }
}

function stepsOf(one: Recorded, { write, seen, read }: Notation, keys: Map<string, Key>): readonly Step[] {
  const isAnswered = one.end === 'ok'
  const body = isAnswered ? one.response : one.request
  const steps: Step[] = []
  for (const item of itemsOf(body) ?? refuse(one, `a transaction is a vector such as [[:${write} x 1] [:r y nil]]`)) {
    const [f, name, value] = itemsOf(item) ?? []
    const what = nameOf(f)
    if (name === undefined || value === undefined || (what !== write && what !== 'r'))
      return refuse(one, `${printEdn(item)} is neither [:${write} KEY VALUE] nor ${read}`)
    const key = keyOf(keys, printEdn(name))
    if (what === write) steps.push({ type: 'write', key, version: versionOf(key, value) })
    else if (isAnswered) {
      const found = seen(value) ?? refuse(one, `${printEdn(item)} is not ${read}`)
      steps.push({ type: 'read', key, seen: found.map((version) => versionOf(key, version)) })
    }
  }
  return steps
}

function refuse({ line }: Recorded, message: string): never {
  throw new HistoryParseError(line, message)
}

export function itemsOf(value: Edn): readonly Edn[] | undefined {
  return value.kind === 'vector' || value.kind === 'list' ? value.items : undefined
}

function keyOf(keys: Map<string, Key>, name: string): Key {
  let key = keys.get(name)
  if (key === undefined) keys.set(name, (key = { name, versions: new Map() }))
  return key
}

function versionOf(key: Key, edn: Edn): Version {
  const value = printEdn(edn)
  let version = key.versions.get(value)
  if (version === undefined) key.versions.set(value, (version = { key, value, writer: undefined }))
  return version
}

/** What one transaction read from and wrote to one key. */
export type KeyAccess = {
  /** The key's versions that the transaction read before writing it. Undefined if it wrote the key first. */
  readonly seen: readonly Version[] | undefined
  /** The transaction's last write of the key. */
  readonly written: Version | undefined
}

/** Per key, the transaction's external read and write: what it first read and last wrote. */
export function accessesOf({ steps }: Transaction): ReadonlyMap<Key, KeyAccess> {
  const touches = new Map<Key, KeyAccess>()
  for (const step of steps) {
    const before = touches.get(step.key)
    if (step.type === 'write') touches.set(step.key, { seen: before?.seen, written: step.version })
    else if (before === undefined) touches.set(step.key, { seen: step.seen, written: undefined })
  }
  return touches
}
