/**
 * Reference model of the CRDTs, without logs or messages. Each write records the values it observed; a set of writes
 * yields the values that none of them overwrote.
 */
import { latin1 } from '../../platform/base/index.ts'
import type { Change, VersionVector } from '../../protocol/wire/index.ts'

type Written = {
  readonly dot: string
  readonly cell: string
  readonly type: 'put' | 'add' | 'remove'
  readonly value: string
  readonly amount: bigint
  /** The dots this write overwrote or removed, or the counter generation it increments. */
  readonly seen: readonly string[]
}

export interface Model {
  /** Records a write; `vector` is its replica's version vector before it. */
  write(change: Change, vector: VersionVector): void
  /** Expected content of an entry at a version vector: its sorted values, or a counter's sum. */
  shown(cell: Uint8Array, vector: VersionVector): string
  readonly cells: ReadonlySet<string>
}

export function createModel(): Model {
  const writes: Written[] = []
  const runs = new Map<string, { readonly run: bigint; readonly number: number }>()
  const nameOf = ({ run, number }: { readonly run: bigint; readonly number: number }): string => `${run}/${number}`

  const has = (vector: VersionVector, { dot }: Written): boolean => {
    const { run, number } = runs.get(dot) as { readonly run: bigint; readonly number: number }
    return (vector.get(run) ?? 0) >= number
  }
  /** The surviving writes; for a counter, those that started its live generations. */
  const alive = (cell: string, vector: VersionVector): readonly Written[] => {
    const here = writes.filter((one) => one.cell === cell && has(vector, one))
    const gone = new Set(here.flatMap((one) => (one.type === 'add' ? [] : one.seen)))
    return here.filter((one) => one.type !== 'remove' && !gone.has(one.dot) && (one.type === 'put' || !one.seen.length))
  }

  return {
    write({ dot, cell, effect }, vector) {
      runs.set(nameOf(dot), dot)
      const there = alive(latin1(cell), vector).map((one) => one.dot)
      const life = there.toSorted((a, b) => {
        const [x, y] = [runs.get(a), runs.get(b)]
        return x === undefined || y === undefined ? 0 : x.run === y.run ? x.number - y.number : x.run < y.run ? -1 : 1
      })
      writes.push({
        dot: nameOf(dot),
        cell: latin1(cell),
        type: effect.type,
        value: effect.type === 'put' ? latin1(effect.bytes) : '',
        amount: effect.type === 'add' ? effect.amount : 0n,
        seen: effect.type === 'add' ? life.slice(0, 1) : there,
      })
    },
    shown(cell, vector) {
      const there = alive(latin1(cell), vector)
      if (there.every(({ type }) => type === 'put'))
        return there
          .map(({ value }) => value)
          .toSorted()
          .join()
      const lives = new Set(there.map(({ dot }) => dot))
      const added = writes.filter(
        (one) => one.type === 'add' && has(vector, one) && (lives.has(one.dot) || lives.has(one.seen[0] ?? '')),
      )
      return String(added.reduce((sum, { amount }) => sum + amount, 0n))
    },
    get cells() {
      return new Set(writes.map(({ cell }) => cell))
    },
  }
}
