/** The side panel: the selected event, the violations with their witnesses, and the servers' state at that time. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { delayOf } from './diagram.ts'
import { element, requireElement } from './element.ts'
import { EVENT, type Events } from './events.ts'
import { logTable, serversAt, serverTable } from './servers.ts'
import { describe, formatTime } from './describe.ts'

const MAX_PROBLEMS = 200

export type Choices = {
  readonly onProblem: (problem: number) => void
  readonly onOperation: (operation: number) => void
}

export function drawEvent(picture: Picture, events: Events, cursor: number): void {
  const { lanes, text, tone } = describe(picture, events, cursor)
  const who = lanes.map((lane) => picture.lanes[lane]).join(tone === 'fault' ? ', ' : ' → ')
  const isMessage = events.kind[cursor] === EVENT.message
  const took = isMessage ? `, ${delayOf(picture, events.place[cursor] ?? 0)}` : ''
  const head = element('h2', `${formatTime(events.atMs[cursor] ?? 0)}${took}`)
  const line = element('p', '', [element('b', who), document.createTextNode(` ${text}`)])
  line.dataset['tone'] = tone
  requireElement('.event').replaceChildren(head, line)
}

export function drawServers(picture: Picture, atMs: number): void {
  const servers = serversAt(picture, atMs)
  requireElement('.servers').replaceChildren(element('h2', 'Servers'), serverTable(servers))
  const legend = element('p', 'A number is the term that wrote the entry: full where committed, framed where not yet.')
  requireElement('.logs').replaceChildren(element('h2', 'Logs'), logTable(picture, servers), legend)
}

export function drawProblems(picture: Picture, chosen: number, choices: Choices): void {
  const { problems } = picture
  const head = element('h2', problems.length === 0 ? 'Nothing is wrong' : 'What is wrong')
  const others = problems.slice(0, MAX_PROBLEMS).flatMap((_, i) => (i === chosen ? [] : [itemOf(picture, i, choices)]))
  const more = element('details', '', [element('summary', `${problems.length - 1} more`), element('ul', '', others)])
  // Sections that were open stay open after a redraw.
  more.open = document.querySelector<HTMLDetailsElement>('.problems details')?.open === true
  const shown = problems[chosen] === undefined ? [] : [element('ul', '', [itemOf(picture, chosen, choices, true)])]
  requireElement('.problems').replaceChildren(head, ...shown, ...(others.length > 0 ? [more] : []))
}

/** Makes the entry of a problem. If the problem is selected, the entry lists the operations that show it. */
function itemOf(
  { problems, operations, lanes }: Picture,
  place: number,
  { onProblem, onOperation }: Choices,
  isChosen = false,
): HTMLElement {
  const button = element('button', problems[place]?.text)
  button.type = 'button'
  button.addEventListener('click', () => onProblem(place))
  if (!isChosen) return element('li', '', [button])
  const witness = (problems[place]?.operations ?? []).map((one) => {
    const operation = operations[one]
    const shown = element('button', '', [
      element('span', formatTime(operation?.fromMs ?? 0)),
      element('b', lanes[operation?.lane ?? 0] ?? ''),
      document.createTextNode(operation?.text ?? ''),
    ])
    shown.type = 'button'
    shown.addEventListener('click', () => onOperation(one))
    return element('li', '', [shown])
  })
  return element('li', '', [button, element('ol', '', witness)])
}
