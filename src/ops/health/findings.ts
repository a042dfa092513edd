/** A health finding: one problem, its evidence and a fix. */
export type Finding = {
  /** A stable identifier of the kind of problem, such as `disk-full`, for scripts. */
  readonly code: string
  /** `error` if something is failing or about to fail, otherwise `warning`. */
  readonly severity: 'error' | 'warning'
  readonly server?: string
  /** The other server, if the problem is between two servers. */
  readonly peer?: string | undefined
  /** For `lost-disk` between two servers: the one whose instance id has changed, if that is known. */
  readonly changed?: string | undefined
  /** True if this problem stopped the server or kept it from starting. */
  readonly endsServer?: boolean
  readonly what: string
  readonly evidence: readonly string[]
  readonly fix: string
  /** When the problem began, in Unix milliseconds, if the event history shows it. */
  readonly sinceMs?: number
}

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`

export function percent(fraction: number): string {
  return `${(fraction * 100).toFixed(fraction < 0.1 ? 1 : 0)}%`
}

export function gibibytes(bytes: number): string {
  return bytes < 1024 ** 3 ? `${(bytes / 1024 ** 2).toFixed(0)} MiB` : `${(bytes / 1024 ** 3).toFixed(1)} GiB`
}

/** Puts errors before warnings, and otherwise keeps the order. */
export function errorsFirst(findings: readonly Finding[]): readonly Finding[] {
  return [...findings.filter(isError), ...findings.filter((finding) => !isError(finding))]
}

function isError({ severity }: Finding): boolean {
  return severity === 'error'
}

/** Merges identical findings about several servers into one that names them all. */
export function mergeFindings(findings: readonly Finding[]): readonly Finding[] {
  const similar = new Map<string, Finding[]>()
  for (const finding of findings) {
    const { code, severity, server = '', fix } = finding
    const key = JSON.stringify([code, severity, textWithServer(finding, ''), server === '', fix])
    const group = similar.get(key)
    if (group === undefined) similar.set(key, [finding])
    else group.push(finding)
  }
  return [...similar.values()].flatMap((group) => {
    const [first] = group
    const names = [...new Set(group.flatMap(({ server }) => server ?? []))]
    const last = names.pop()
    if (first === undefined || last === undefined || names.length === 0) return group
    const what = textWithServer(first, `each of ${names.join(', ')} and ${last}`)
    const evidence = group.flatMap(({ server, evidence }) => evidence.map((line) => `${server}: ${line}`))
    const since = group.flatMap(({ sinceMs }) => sinceMs ?? [])
    return [
      {
        ...first,
        what: `${what.slice(0, 1).toUpperCase()}${what.slice(1)}`,
        evidence,
        ...(since.length > 0 && { sinceMs: Math.min(...since) }),
      },
    ]
  })
}

/** Returns a finding's text with its server's name replaced by `others`. */
function textWithServer({ what, server }: Finding, replacement: string): string {
  return server === undefined ? what : what.split(server).join(replacement)
}
