/**
 * Memoizes reads, so that one returns the same object until its inputs change. React's `useSyncExternalStore` and its
 * like compare snapshots by identity, and would otherwise render for ever.
 */
const MIN_SWEEP_SIZE = 1_024
const NO_CODEC = {} as const

type Memo = {
  readonly readInputs: () => readonly unknown[]
  readonly inputs: readonly unknown[]
  /** The result for each codec. */
  readonly results: WeakMap<object, readonly unknown[]>
}

export interface StableReads {
  /** Returns the decoded inputs: the same array while `key` has the same inputs and `codec`. */
  read<Input, T>(
    key: string,
    readInputs: () => readonly Input[],
    decode: (input: Input) => T,
    codec?: object,
  ): readonly T[]
  forget(key: string): void
}

const isSame = (a: readonly unknown[], b: readonly unknown[]): boolean =>
  a.length === b.length && a.every((item, index) => item === b[index])

export function createStableReads(): StableReads {
  const memos = new Map<string, Memo>()
  let sweepSize = MIN_SWEEP_SIZE
  let none: readonly never[] = []

  /** Drops outdated memos, such as those of deleted values, which may never be read again. */
  const sweep = (): void => {
    for (const [key, { inputs, readInputs }] of memos) if (!isSame(inputs, readInputs())) memos.delete(key)
    sweepSize = Math.max(MIN_SWEEP_SIZE, 2 * memos.size)
  }
  return {
    read(key, readInputs, decode, codec = NO_CODEC) {
      const inputs = readInputs()
      // What an application pushes to a result, or pops from it, must not show in later reads.
      if (none.length > 0) none = []
      if (inputs.length === 0) return none
      let memo = memos.get(key)
      if (memo === undefined || !isSame(memo.inputs, inputs)) {
        if (memos.size >= sweepSize) sweep()
        memo = { readInputs, inputs, results: new WeakMap() }
        memos.set(key, memo)
      }
      const last = memo.results.get(codec)
      const result = last?.length === inputs.length ? last : inputs.map((input) => decode(input))
      memo.results.set(codec, result)
      return result as readonly ReturnType<typeof decode>[]
    },
    forget: (key) => void memos.delete(key),
  }
}
