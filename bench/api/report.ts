/** Arranges the figures of `npm run bench -- api` in a table. */
import { shown } from '../performance/section.ts'
import { INTERFACES, PEERS, type SideName } from './sides.ts'
import type { Tour } from './tour.ts'

export type Figure = {
  readonly tour: string
  readonly step: string
  readonly side: SideName
  readonly input: 'small' | 'large'
  /** For each unit of work. */
  readonly cpuUs: number
}

/** Less may be noise, or the logarithm of a tree's size. The JIT's warm-up makes most steps fall below 1. */
const SUSPECT_GROWTH = 1.5

/**
 * A cell has the larger input's figure, and its ratio to the smaller one's. SQLite is compared with the embedded store, and
 * a server with Skein over the network.
 */
export function reportOf(figures: readonly Figure[], tours: readonly Pick<Tour, 'name'>[]): string[][] {
  const interfaces = INTERFACES.filter((name) => figures.some(({ side }) => side === name))
  const table = [['CPU µs for each unit (growth)', ...interfaces, 'peer', 'ratio']]
  for (const { name } of tours) {
    const ofTour = figures.filter(({ tour }) => tour === name)
    for (const step of new Set(ofTour.map((figure) => figure.step))) {
      const costOf = (side: SideName, input: Figure['input'] = 'large'): number | undefined =>
        ofTour.find((figure) => figure.step === step && figure.side === side && figure.input === input)?.cpuUs
      const cellOf = (side: SideName): string => {
        const [small, large] = [costOf(side, 'small'), costOf(side)]
        if (large === undefined) return ''
        if (small === undefined) return shown(large)
        return `${shown(large)} (${(large / small).toFixed(1)}${large / small >= SUSPECT_GROWTH ? '!' : ''})`
      }
      if (interfaces.every((side) => costOf(side) === undefined)) continue
      const peer = PEERS.find((side) => costOf(side) !== undefined)
      const own = [peer === 'SQLite' ? 'embedded' : 'network', ...interfaces] as const
      const ownUs = own.map((side) => costOf(side)).find((cost) => cost !== undefined) ?? 0
      const comparison = peer === undefined ? ['', ''] : [`${peer} ${cellOf(peer)}`, shown(ownUs / (costOf(peer) ?? 0))]
      table.push([`${name}: ${step}`, ...interfaces.map(cellOf), ...comparison])
    }
  }
  return table
}
