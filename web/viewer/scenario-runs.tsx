/** A chart of all runs of one scenario, with failures marked and details of the selected run. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { Overlays } from '../console/strip/overlays.tsx'
import type { Axis } from '../console/strip/axis.ts'
import { Curve } from '../console/strip/plot.tsx'
import type { CampaignPicture, ShownScenario } from '../../src/lab/visualization/campaign.ts'

type Props = { readonly scenario: ShownScenario; readonly campaign: CampaignPicture }

export function ScenarioRuns({ scenario, campaign }: Props): JSX.Element {
  const { name, summary, seeds, answered, failed } = scenario
  const [chosen, setChosen] = useState<number>()
  const axis: Axis = { fromMs: 0, toMs: Math.max(1, seeds.length), isRun: true }
  const bands = failed.map((run) => ({ fromMs: run, toMs: run + 1 }))
  const description = chosen === undefined ? undefined : wordsOf(scenario, campaign.kinds, chosen)
  const seed = chosen === undefined ? undefined : seeds[chosen]
  // The page includes only some of the failures.
  const isShown = campaign.failures.some((failure) => failure.scenario === name && failure.seed === seed)
  return (
    <div class="scenario strip">
      <div class="part">
        <span class="label">
          <b>{name}</b> {seeds.length === 1 ? '1 run' : `${seeds.length.toLocaleString('en-US')} runs`}
          <small>{failed.length > 0 && `${failed.length} failed`}</small>
        </span>
        {seeds.length > 0 && (
          <div class="runs axis">
            <svg class="track" aria-hidden="true">
              <Overlays
                axis={axis}
                outages={bands}
                unknown={[]}
                atMs={chosen === undefined ? undefined : chosen + 0.5}
              />
              <Curve plot={{ title: name, values: answered, write: String }} />
            </svg>
            <input
              type="range"
              max={seeds.length - 1}
              value={chosen ?? 0}
              aria-label={`Runs of ${name}`}
              aria-valuetext={description ?? 'none is chosen'}
              onInput={({ currentTarget }) => setChosen(Number(currentTarget.value))}
              onFocus={() => setChosen((before) => before ?? 0)}
            />
          </div>
        )}
      </div>
      <p class="dim">
        {description ?? summary} {isShown && <a href={`#${name}-${seed}`}>See the failure</a>}{' '}
        {seed !== undefined && <code>{campaign.again.replace('SCENARIO', name).replace('SEED', String(seed))}</code>}
      </p>
    </div>
  )
}

function wordsOf(
  { seeds, answered, elections, seconds, faults, failed }: ShownScenario,
  kinds: readonly string[],
  run: number,
): string {
  const pairs = faults[run] ?? []
  const came = pairs.flatMap((kind, i) => (i % 2 === 0 ? `${kinds[kind]} ${pairs[i + 1]}` : []))
  return [
    `Seed ${seeds[run]}${failed.includes(run) ? ' failed' : ''}: ${answered[run]} calls answered`,
    `${elections[run]} elections in ${seconds[run]} s`,
    came.length === 0 ? 'no faults' : `faults: ${came.join(', ')}`,
  ].join('; ')
}
