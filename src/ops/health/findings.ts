/** A finding of `skein doctor`: one problem, what shows it, and what to do about it. */
export type Finding = {
  /** A stable name for programs. */
  readonly code: string
  /** An error is something that does not work, or will stop working soon. A warning is something that could work better. */
  readonly severity: 'error' | 'warning'
  readonly server?: string
  /** The other server, if the problem is between two. */
  readonly peer?: string | undefined
  /** The server does not run because of this. */
  readonly endsServer?: boolean
  readonly what: string
  readonly evidence: readonly string[]
  /** One fix. */
  readonly fix: string
  /** Since when it is true, in milliseconds since 1970, if the servers remember it. */
  readonly sinceMs?: number
}

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`

export function percent(part: number): string {
  return `${(part * 100).toFixed(part < 0.1 ? 1 : 0)}%`
}

export function gibibytes(bytes: number): string {
  return bytes < 1024 ** 3 ? `${(bytes / 1024 ** 2).toFixed(0)} MiB` : `${(bytes / 1024 ** 3).toFixed(1)} GiB`
}

/** Puts errors before warnings, and otherwise keeps the order. */
export function ordered(findings: readonly Finding[]): readonly Finding[] {
  return [...findings.filter(isError), ...findings.filter((finding) => !isError(finding))]
}

function isError({ severity }: Finding): boolean {
  return severity === 'error'
}

/** Joins the same problem of several servers into one finding that names them all. People read this more easily. */
export function together(findings: readonly Finding[]): readonly Finding[] {
  const alike = new Map<string, Finding[]>()
  for (const finding of findings) {
    const { code, severity, server = '', fix } = finding
    const of = JSON.stringify([code, severity, sentence(finding, ''), server === '', fix])
    alike.set(of, [...(alike.get(of) ?? []), finding])
  }
  return [...alike.values()].flatMap((group) => {
    const [first] = group
    const names = [...new Set(group.flatMap(({ server }) => server ?? []))]
    const last = names.pop()
    if (first === undefined || last === undefined || names.length === 0) return group
    const what = sentence(first, `each of ${names.join(', ')} and ${last}`)
    const evidence = group.flatMap(({ server, evidence }) => evidence.map((seen) => `${server}: ${seen}`))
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

/** Returns the text of a finding with other names in the place of its server. */
function sentence({ what, server }: Finding, others: string): string {
  return server === undefined ? what : what.split(server).join(others)
}
