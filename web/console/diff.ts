/** Line diff by longest common subsequence (LCS). */
export type DiffLine = { readonly kind: 'same' | 'removed' | 'added'; readonly text: string }

/** Above this many differing lines, the diff skips the LCS and shows one removed and one added block. */
const MAX_LINES = 1_000

export function diffLines(before: string, after: string): readonly DiffLine[] {
  const [old, fresh] = [before.split('\n'), after.split('\n')]
  const shared = Math.min(old.length, fresh.length)
  let head = 0
  while (head < shared && old[head] === fresh[head]) head++
  let tail = 0
  while (tail < shared - head && old.at(-1 - tail) === fresh.at(-1 - tail)) tail++
  const as = (kind: DiffLine['kind'], lines: readonly string[]): readonly DiffLine[] =>
    lines.map((text) => ({ kind, text }))
  const [removed, added] = [old.slice(head, old.length - tail), fresh.slice(head, fresh.length - tail)]
  const isLong = Math.max(removed.length, added.length) > MAX_LINES
  return [
    ...as('same', old.slice(0, head)),
    ...(isLong ? [...as('removed', removed), ...as('added', added)] : middle(removed, added)),
    ...as('same', old.slice(old.length - tail)),
  ]
}

function middle(old: readonly string[], fresh: readonly string[]): readonly DiffLine[] {
  const width = fresh.length + 1
  /** The LCS table: the LCS length of each pair of suffixes. */
  const common = new Uint16Array((old.length + 1) * width)
  for (let i = old.length - 1; i >= 0; i--)
    for (let j = fresh.length - 1; j >= 0; j--)
      common[i * width + j] =
        old[i] === fresh[j]
          ? (common[(i + 1) * width + j + 1] ?? 0) + 1
          : Math.max(common[(i + 1) * width + j] ?? 0, common[i * width + j + 1] ?? 0)
  const lines: DiffLine[] = []
  let [i, j] = [0, 0]
  while (i < old.length || j < fresh.length) {
    const [left, right] = [old[i], fresh[j]]
    const canSkipOld = left !== undefined && (common[(i + 1) * width + j] ?? 0) >= (common[i * width + j + 1] ?? 0)
    if (left !== undefined && left === right) {
      lines.push({ kind: 'same', text: left })
      i++
      j++
    } else if (left !== undefined && (right === undefined || canSkipOld)) {
      lines.push({ kind: 'removed', text: left })
      i++
    } else {
      lines.push({ kind: 'added', text: right ?? '' })
      j++
    }
  }
  return lines
}

/** Keeps only changed lines and `context` lines around them. */
export function aroundChanges(lines: readonly DiffLine[], context = 2): readonly (DiffLine | undefined)[] {
  const isNear = lines.map((_, at) =>
    lines.slice(Math.max(0, at - context), at + context + 1).some(({ kind }) => kind !== 'same'),
  )
  return lines.flatMap((line, at) => {
    if (isNear[at] === true) return [line]
    // A single `undefined` marks each run of omitted lines.
    return at === 0 || isNear[at - 1] === true ? [undefined] : []
  })
}
