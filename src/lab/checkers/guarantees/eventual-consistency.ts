/**
 * Black-box checker for available (CRDT) spaces. A replica must have the writes it acknowledged, and after convergence
 * all acknowledged writes. A write must be visible unless a possibly later one replaced it, and a replaced value must
 * never reappear.
 */

/** Identifies one register, counter or set element. */
export type EntryName = string

/** What a write does to a CRDT. */
export type Effect =
  /**
   * A put overwrites the values on its replica. A test run never repeats a register value; all puts of a set element
   * are equal.
   */
  | { readonly type: 'put'; readonly value: string }
  | { readonly type: 'add'; readonly amount: number }
  | { readonly type: 'remove' }

/** One side of one network partition. */
export type Part = { readonly cut: number; readonly part: number }

type ObservedOperation = {
  readonly cell: EntryName
  /** The client's name, for messages. */
  readonly by: string
  /** The responding replica, if known. Its identity changes when its disk loses data. */
  readonly copy: string | undefined
  /** The operation's position in the total order of all invocations and completions. */
  readonly invoked: number
  /** Infinity if the operation got no response: a write may then take effect at any time, or never. */
  readonly completed: number
}

/** One observed write to an available space. */
export type Wrote = ObservedOperation & {
  readonly effect: Effect
  /**
   * The side of the partition that contained the whole write. Undefined if the network was healed at any point during
   * it.
   */
  readonly part: Part | undefined
  /** True if the write was acknowledged and its replica's disk has lost nothing since. */
  readonly isOwed: boolean
  /** The history position from which all replicas are known to have the write, if any. */
  readonly everywhereFrom?: number | undefined
}

/** One observed read of an available space. */
export type Saw = ObservedOperation & {
  /** True if the responding replica must have all previously acknowledged writes. */
  readonly hasAll: boolean
  /**
   * True if no disk has lost data since replicas last converged, so even a new replica must have the converged state.
   */
  readonly hasCommon?: boolean
  /** True if replicas had converged and writes had stopped at the time of the read. */
  readonly isFinal: boolean
  /** What the read returned: the concurrent values of a register or set element, or a counter's sum. */
  readonly shown: readonly string[] | number
}

type EntryHistory = { readonly writes: readonly Wrote[]; readonly reads: readonly Saw[] }

/** Checks an available space's reads against its writes. */
export function checkAvailable(writes: readonly Wrote[], reads: readonly Saw[]): readonly string[] {
  const cells = new Map<EntryName, { readonly writes: Wrote[]; readonly reads: Saw[] }>()
  const historyOf = (cell: EntryName): { readonly writes: Wrote[]; readonly reads: Saw[] } => {
    const history = cells.get(cell) ?? { writes: [], reads: [] }
    cells.set(cell, history)
    return history
  }
  for (const write of writes) historyOf(write.cell).writes.push(write)
  for (const read of reads) historyOf(read.cell).reads.push(read)
  return reads.flatMap((read) => {
    const { shown } = read
    const history = historyOf(read.cell)
    return typeof shown === 'number' ? checkSum(read, shown, history) : checkValues(read, shown, history)
  })
}

function checkValues(read: Saw, shown: readonly string[], history: EntryHistory): readonly string[] {
  const problems: string[] = []
  const { writes } = history
  const begun = writes.filter(({ invoked }) => invoked < read.completed)
  for (const put of begun) {
    if (put.effect.type !== 'put' || shown.includes(put.effect.value) || !isThere(put, read)) continue
    if (begun.some((other) => replaces(other, put) && maySee(other, put))) continue
    const isCommon = read.hasCommon === true && isEverywhere(put, read)
    const check = read.isFinal ? 'write-lost' : read.hasAll ? 'stale-read' : isCommon ? 'incomplete' : 'own-write'
    problems.push(`${check}: ${describe(read)}, without ${put.effect.value} that ${put.by} wrote and no write replaced`)
  }
  for (const value of shown) {
    const origins = begun.filter(({ effect }) => effect.type === 'put' && effect.value === value)
    if (origins.length === 0) problems.push(`phantom-value: ${describe(read)}, but no client wrote ${value}`)
    else if (origins.every((put) => begun.some((other) => isThere(other, read) && hasReplaced(other, put, history))))
      problems.push(`removed-returns: ${describe(read)}, though ${value} had been replaced or removed there`)
  }
  return problems
}

/**
 * Checks a counter read against its bounds: each increment counts once, or not at all if it may be unreplicated or
 * deleted.
 */
function checkSum(read: Saw, shown: number, { writes }: EntryHistory): readonly string[] {
  const begun = writes.filter(({ invoked }) => invoked < read.completed)
  const deletions = begun.filter(({ effect }) => effect.type === 'remove')
  let [least, most] = [0, 0]
  for (const addition of begun) {
    if (addition.effect.type !== 'add') continue
    const { amount } = addition.effect
    // A delete also removes concurrent increments to the same generation of the counter.
    const isSafe = deletions.every((deletion) => isBefore(deletion, addition))
    const isGone = deletions.some((deletion) => isThere(deletion, read) && isBefore(addition, deletion))
    if (isGone) continue
    const isCounted = isSafe && isThere(addition, read)
    least += isCounted ? amount : Math.min(0, amount)
    most += isCounted ? amount : Math.max(0, amount)
  }
  if (shown >= least && shown <= most) return []
  return [`counter: ${describe(read)}, expected ${least} to ${most}`]
}

/** Whether the replica that served the read certainly has the write. */
function isThere(write: Wrote, read: Saw): boolean {
  if (write.completed > read.invoked) return false
  if (read.hasCommon === true && isEverywhere(write, read)) return true
  return read.hasAll ? write.isOwed : write.copy !== undefined && write.copy === read.copy
}

const isEverywhere = ({ everywhereFrom = Number.POSITIVE_INFINITY }: Wrote, { invoked }: Saw): boolean =>
  everywhereFrom <= invoked

/** Whether the replica that accepted the second write certainly had the first. */
function isBefore(first: Wrote, second: Wrote): boolean {
  return first.copy !== undefined && first.copy === second.copy && first.completed < second.invoked
}

/** Whether the write `other` would overwrite the value of `put` if it had observed that put. */
function replaces(other: Wrote, put: Wrote): boolean {
  if (other === put || put.effect.type !== 'put') return false
  return other.effect.type === 'remove' || (other.effect.type === 'put' && other.effect.value !== put.effect.value)
}

function maySee(later: Wrote, earlier: Wrote): boolean {
  const [one, other] = [later.part, earlier.part]
  const areApart = one !== undefined && other !== undefined && one.cut === other.cut && one.part !== other.part
  return !areApart && later.completed > earlier.invoked
}

/** Whether `other` certainly observed `put`, because its replica had accepted or returned that value earlier. */
function hasReplaced(other: Wrote, put: Wrote, { writes, reads }: EntryHistory): boolean {
  if (!replaces(other, put) || other.copy === undefined || put.effect.type !== 'put') return false
  if (isBefore(put, other)) return true
  const { value } = put.effect
  const isUnique = writes.filter(({ effect }) => effect.type === 'put' && effect.value === value).length === 1
  return (
    isUnique &&
    reads.some(
      ({ copy, completed, shown }) =>
        copy === other.copy && completed < other.invoked && typeof shown !== 'number' && shown.includes(value),
    )
  )
}

function describe({ by, cell, copy, shown }: Saw): string {
  const what = typeof shown === 'number' ? String(shown) : `[${shown.join(', ')}]`
  return `${by} was shown ${what} as ${cell}${copy === undefined ? '' : ` at ${copy}`}`
}
