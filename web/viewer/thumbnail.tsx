/** A thumbnail of a run's servers and faults. Similar failures look alike. */
import type { JSX } from 'preact'
import { Overlays } from '../console/strip/overlays.tsx'
import { Bars } from '../console/strip/lane.tsx'
import type { WholeRun } from '../../src/lab/visualization/run-summary.ts'
import { axisOf } from './run-summary.tsx'

export function Thumbnail({ run }: { readonly run: WholeRun }): JSX.Element {
  const axis = axisOf(run)
  return (
    <span class="strip small" aria-hidden="true">
      {run.servers.map((server) => (
        <span key={server.name} class="lane">
          <svg class="track">
            <Overlays axis={axis} outages={run.happened} unknown={[]} atMs={undefined} />
            <Bars lane={server} axis={axis} />
          </svg>
        </span>
      ))}
    </span>
  )
}
