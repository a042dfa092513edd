/** The lines of `skein status` on overloaded servers. */
import type { Scrape } from '../../ops/health/index.ts'
import { inOneLine } from '../printable.ts'

/** The load from which the home leader tries to relieve a server. */
const OVERLOADED = 0.5
const MAX_LINES = 5

export type ServerLoadInfo = {
  readonly server: string
  readonly load: number
  readonly cause: string
  readonly weight: number
}

/** The overloaded servers, highest load first, each with its largest cause. `scrapes` are in the order of `servers`. */
export function overloadedIn(
  servers: readonly { readonly name: string }[],
  scrapes: readonly (Scrape | undefined)[],
): readonly ServerLoadInfo[] {
  return servers
    .flatMap(({ name: server }, i) => {
      const samples = (name: string) => scrapes[i]?.get(name) ?? []
      const load = samples('skein_load')[0]?.value ?? 0
      const attributed = [
        ...samples('skein_space_load').map(({ labels, value }) => ({ cause: labels['space'] ?? '', weight: value })),
        { cause: 'forwarded calls', weight: samples('skein_relay_load')[0]?.value ?? 0 },
      ]
      const unattributed = {
        cause: 'other work',
        weight: load - attributed.reduce((sum, { weight }) => sum + weight, 0),
      }
      const largest = attributed.reduce(
        (heaviest, candidate) => (candidate.weight > heaviest.weight ? candidate : heaviest),
        unattributed,
      )
      return load > OVERLOADED ? [{ server, load, ...largest }] : []
    })
    .sort((a, b) => b.load - a.load)
}

export function loadLines(overloaded: readonly ServerLoadInfo[]): readonly string[] {
  const lines = overloaded
    .slice(0, MAX_LINES)
    .map(
      ({ server, load, cause, weight }) =>
        `${server} has a load of ${load.toFixed(2)}, ${weight.toFixed(2)} of it from ${cause}.`,
    )
  const omitted = overloaded.length - lines.length
  return [...lines.map(inOneLine), ...(omitted > 0 ? [`${omitted} more with a load above ${OVERLOADED}.`] : [])]
}
