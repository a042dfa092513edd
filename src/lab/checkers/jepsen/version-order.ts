/** Infers a partial order of a register's versions, by the rules listed in `rw-register.ts`. */
import type { Anomaly, AnomalyName } from './anomalies.ts'
import { type Key, accessesOf, type Transaction, type Version } from './transactions.ts'

/** Each register version's immediate successors. A `Key` stands for that key's initial state. */
export type VersionOrder = ReadonlyMap<Version | Key, ReadonlySet<Version>>

/** The first and last version of a key that a transaction read or wrote. Undefined is the initial state. */
type Visit = { readonly by: Transaction; readonly first: Version | undefined; readonly last: Version | undefined }

type Known = { readonly next: Map<Version | Key, Set<Version>>; readonly visits: Map<Key, Visit[]> }

/**
 * Infers each key's version order. With `timed`, real time also orders versions, and `timed` names the anomaly for a
 * contradiction.
 */
export function orderVersions(
  all: readonly Transaction[],
  timed?: 'cyclic-versions' | 'cyclic-versions-realtime',
): { readonly order: VersionOrder; readonly problems: readonly Anomaly[] } {
  const { next, visits } = follow(all)
  const problems: Anomaly[] = []
  for (const [key, list] of visits) {
    const versions = new Set(list.flatMap(({ first, last }) => [first, last]).filter((one) => one !== undefined))
    open(list, versions, next)
    const isSound = acyclic(key, versions, next, problems)
    if (!isSound) for (const version of versions) next.delete(version)
    if (timed !== undefined && isSound) {
      const before = new Map([...versions].map((version) => [version, new Set(next.get(version))]))
      let isOrder = true
      for (const { last, visit } of inRealTime(list)) {
        if (visit.first !== undefined) link(next, last, visit.first)
        // Under strict serializability, an empty read after a write shows up as a transaction cycle, which is more
        // informative.
        else if (isOrder && timed === 'cyclic-versions') {
          isOrder = false
          problems.push(emptied(last, visit))
        }
      }
      if (!isOrder || !acyclic(key, versions, next, problems, { name: timed, visits: list }))
        for (const [version, old] of before) next.set(version, old)
    }
    begin(key, versions, next)
  }
  return { order: next, problems }
}

/** Collects each key's transactions, and orders a version read before the version written (writes follow reads). */
function follow(all: readonly Transaction[]): Known {
  const next = new Map<Version | Key, Set<Version>>()
  const visits = new Map<Key, Visit[]>()
  for (const by of all) {
    if (by.end === 'fail') continue
    for (const [key, { seen, written }] of accessesOf(by)) {
      const read = seen?.at(-1)
      const visit = { by, first: seen === undefined ? written : read, last: written ?? read }
      const list = visits.get(key)
      if (list === undefined) visits.set(key, [visit])
      else list.push(visit)
      if (read !== undefined && written !== undefined) link(next, read, written)
    }
  }
  return { next, visits }
}

function link(next: Map<Version | Key, Set<Version>>, earlier: Version, later: Version): void {
  if (earlier === later) return
  const known = next.get(earlier)
  if (known === undefined) next.set(earlier, new Set([later]))
  else known.add(later)
}

/**
 * Yields the transitive reduction of real-time order on one key: each transaction's last version, with the transactions
 * that started after it completed. `visits` must be sorted by invocation.
 */
function* inRealTime(visits: readonly Visit[]): Generator<{ readonly last: Version; readonly visit: Visit }, void> {
  const ends = visits.filter(({ by }) => by.end === 'ok').sort((a, b) => a.by.completed - b.by.completed)
  let ended = 0
  let newest: Visit[] = []
  for (const visit of visits) {
    for (let one = ends[ended]; one !== undefined && one.by.completed < visit.by.invoked; one = ends[++ended]) {
      const { invoked } = one.by
      newest = newest.filter(({ by }) => by.completed >= invoked)
      newest.push(one)
    }
    for (const { last } of newest) if (last !== undefined) yield { last, visit }
  }
}

/** The anomaly of a key that was read as empty after it had a value. */
function emptied({ key, value, writer }: Version, { by }: Visit): Anomaly {
  return {
    name: 'cyclic-versions',
    explanation: `${key.name} was read as empty after it had been ${value}`,
    lines: [...(writer === undefined ? [] : [writer.line]), by.line],
  }
}

/** Whether a key's version order is acyclic. Otherwise adds a cycle to `problems`. */
function acyclic(
  key: Key,
  versions: ReadonlySet<Version>,
  next: ReadonlyMap<Version | Key, ReadonlySet<Version>>,
  problems: Anomaly[],
  timed?: { readonly name: AnomalyName; readonly visits: readonly Visit[] },
): boolean {
  const before = new Map<Version, number>()
  for (const version of versions)
    for (const later of next.get(version) ?? []) before.set(later, (before.get(later) ?? 0) + 1)
  const free = [...versions].filter((version) => !before.has(version))
  for (let version = free.pop(); version !== undefined; version = free.pop()) {
    for (const later of next.get(version) ?? []) {
      const left = (before.get(later) ?? 0) - 1
      before.set(later, left)
      if (left === 0) free.push(later)
    }
  }
  const stuck = new Set([...before].flatMap(([version, left]) => (left > 0 ? [version] : [])))
  if (stuck.size === 0) return true
  const cycle = findCycle(stuck, next)
  const writers = cycle.flatMap(({ writer }) => (writer === undefined ? [] : [writer.line]))
  problems.push({
    name: timed?.name ?? 'cyclic-versions',
    explanation: `${timed === undefined ? '' : 'in real time '}each of these values of ${key.name} comes before the next, and the last before the first: ${cycle.map(({ value }) => value).join(', ')}`,
    lines: [...new Set([...writers, ...(timed === undefined ? [] : linesInTime(cycle, timed.visits))])],
  })
  return false
}

/**
 * The history lines that prove a real-time cycle: per edge, a transaction that finished with one version and a later
 * one that saw the next.
 */
function linesInTime(cycle: readonly Version[], visits: readonly Visit[]): readonly number[] {
  return cycle.flatMap((version, i) => {
    const following = cycle[(i + 1) % cycle.length]
    const done = visits.filter(({ last }) => last === version).sort((a, b) => a.by.completed - b.by.completed)[0]
    const come = visits.findLast(({ first }) => first === following)
    return done !== undefined && come !== undefined && done.by.completed < come.by.invoked
      ? [done.by.line, come.by.line]
      : []
  })
}

/** Finds a cycle among the versions that a topological sort left over, by walking predecessors. */
function findCycle(
  stuck: ReadonlySet<Version>,
  next: ReadonlyMap<Version | Key, ReadonlySet<Version>>,
): readonly Version[] {
  const previous = new Map<Version, Version>()
  for (const version of stuck) for (const later of next.get(version) ?? []) previous.set(later, version)
  const way: Version[] = []
  let [at] = stuck
  for (; at !== undefined && !way.includes(at); at = previous.get(at)) way.push(at)
  return at === undefined ? way : way.slice(way.indexOf(at)).reverse()
}

/** Puts the versions without a known predecessor directly after the initial state. */
function begin(key: Key, versions: ReadonlySet<Version>, next: Map<Version | Key, Set<Version>>): void {
  next.set(key, new Set(firstOf(versions, next)))
}

function firstOf(
  versions: ReadonlySet<Version>,
  next: ReadonlyMap<Version | Key, ReadonlySet<Version>>,
): readonly Version[] {
  const later = new Set<Version>()
  for (const version of versions) for (const one of next.get(version) ?? []) later.add(one)
  return [...versions].filter((version) => !later.has(version))
}

/**
 * A transaction that read a key as empty and wrote it precedes all other writers. Two such transactions are a lost
 * update, which `lost-updates.ts` reports.
 */
function open(visits: readonly Visit[], versions: ReadonlySet<Version>, next: Map<Version | Key, Set<Version>>): void {
  const openers = new Set(
    visits.flatMap(({ first, last }) => (first === undefined && last !== undefined ? [last] : [])),
  )
  const [opener] = openers
  if (opener === undefined || openers.size > 1) return
  for (const version of firstOf(versions, next)) link(next, opener, version)
}
