/** The table of how many runs of `mixed` had each workload overlap with each operator. */
import type { JSX } from 'preact'
import type { PairCoverage } from '../../src/lab/visualization/campaign.ts'

export function PairTable({ pairs }: { readonly pairs: readonly PairCoverage[] }): JSX.Element {
  const workloads = [...new Set(pairs.map(({ workload }) => workload))]
  const operators = [...new Set(pairs.map(({ operator }) => operator))]
  return (
    <section class="pairs">
      <h2>Workloads and operators</h2>
      <p class="dim">The number of runs of mixed in which the two overlapped in time.</p>
      <table>
        <thead>
          <tr>
            <td />
            {operators.map((operator) => (
              <th key={operator} scope="col">
                {operator}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {workloads.map((name) => (
            <tr key={name}>
              <th scope="row">{name}</th>
              {pairs
                .filter(({ workload }) => workload === name)
                .map(({ operator, runs, impossible }) => (
                  <td key={operator} title={impossible} class={runs === 0 && impossible === undefined ? 'missed' : ''}>
                    {impossible === undefined ? runs : 'never'}
                  </td>
                ))}
            </tr>
          ))}
        </tbody>
      </table>
      {pairs
        .filter(({ impossible }) => impossible !== undefined)
        .map(({ workload, operator, impossible }) => (
          <p key={`${workload} ${operator}`} class="dim">
            Never {workload} with {operator}: {impossible}.
          </p>
        ))}
    </section>
  )
}
