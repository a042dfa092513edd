/**
 * The campaign report that `skein lab run` writes: failures with expandable thumbnails, and statistics of every run.
 */
import { type JSX, render } from 'preact'
import { useState } from 'preact/hooks'
import { Patterns } from '../console/strip/overlays.tsx'
import type { CampaignPicture, ShownFailure } from '../../src/lab/visualization/campaign.ts'
import { PairTable } from './pair-coverage.tsx'
import { Thumbnail } from './thumbnail.tsx'
import { ScenarioRuns } from './scenario-runs.tsx'
import { RunSummary } from './run-summary.tsx'

const count = (amount: number, one: string): string =>
  `${amount.toLocaleString('en-US')} ${one}${amount === 1 ? '' : 's'}`

function Campaign({ campaign }: { readonly campaign: CampaignPicture }): JSX.Element {
  const { runs, failed, failureClasses, wallSeconds, build, scenarios, checks, failures, pairs } = campaign
  const simulated = scenarios.reduce((sum, { seconds }) => sum + seconds.reduce((all, one) => all + one, 0), 0)
  return (
    <>
      <Patterns />
      <header>
        <h1>{count(runs, 'run')} in the simulator</h1>
        <p class="verdict" data-verdict={failed === 0 ? 'holds' : 'fails'}>
          {failed === 0 ? 'None failed' : `${failed.toLocaleString('en-US')} failed`}
        </p>
        {failed > 0 && failureClasses && (
          <p class="facts">
            {Object.entries(failureClasses)
              .map(([name, some]) => `${name} ${some}`)
              .join(', ')}
          </p>
        )}
        <p class="facts">
          {count(scenarios.length, 'scenario')}, {count(Math.round(simulated), 'simulated second')} in{' '}
          {count(Math.round(wallSeconds), 'second')}, build {build}
        </p>
      </header>
      <main>
        {checks.map(([check, all]) => (
          <section key={check}>
            <h2>
              {check}: {count(all, 'failure')}
            </h2>
            {failures
              .filter((one) => one.check === check)
              .map((failure) => (
                <Failure key={`${failure.scenario} ${failure.seed}`} failure={failure} />
              ))}
          </section>
        ))}
        {failures.length < failed && (
          <p class="dim">{count(failed - failures.length, 'further failure')} would make this page too large.</p>
        )}
        <section>
          <h2>All runs</h2>
          <p class="dim">
            The height is the number of calls that were answered. Choose a run with the pointer or the arrow keys.
          </p>
          {scenarios.map((scenario) => (
            <ScenarioRuns key={scenario.name} scenario={scenario} campaign={campaign} />
          ))}
        </section>
        {pairs && <PairTable pairs={pairs} />}
      </main>
    </>
  )
}

function Failure({ failure }: { readonly failure: ShownFailure }): JSX.Element {
  const { scenario, seed, problems, replay, page, whole } = failure
  // Render each chart only when expanded: hundreds would slow the page.
  const [isOpen, setOpen] = useState(false)
  const [first, ...others] = problems
  return (
    <details class="failure" id={`${scenario}-${seed}`} onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        <b>
          {scenario} {seed}
        </b>
        <span>{first}</span>
        {whole && <Thumbnail run={whole} />}
      </summary>
      {isOpen && (
        <div class="inside">
          {others.map((problem) => (
            <p key={problem}>{problem}</p>
          ))}
          <p>
            {page !== undefined && <a href={encodeURIComponent(page)}>Every message of this run</a>}{' '}
            <code>{replay}</code>
          </p>
          {whole && <RunSummary run={whole} />}
        </div>
      )}
    </details>
  )
}

const data = document.querySelector('#run')?.textContent ?? ''
const app = document.querySelector('#app')
if (app !== null) {
  const campaign = JSON.parse(data) as CampaignPicture
  document.title = `${count(campaign.runs, 'run')}, ${campaign.failed} failed`
  app.replaceChildren()
  render(<Campaign campaign={campaign} />, app)
}
