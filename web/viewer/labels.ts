/**
 * Shows the names of the processes beside their lines, with the state of each server at the cursor. A click on a name
 * shows only the events of that process.
 */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { element } from './element.ts'
import type { Row } from './layout.ts'
import { serversAt } from './servers.ts'
import type { State, Store } from './state.ts'

export function createLabels(
  container: HTMLElement,
  picture: Picture,
  rows: readonly Row[],
  store: Store,
): (state: State, atMs: number) => void {
  const labels = picture.lanes.map((name, lane) => {
    const row = rows[lane]
    const label = element('button', '', [element('b', name), element('span')])
    label.type = 'button'
    label.style.top = `${row?.top ?? 0}px`
    label.style.height = `${row?.height ?? 0}px`
    label.addEventListener('click', () => {
      const lanes = new Set(store.state.lanes)
      if (!lanes.delete(lane)) lanes.add(lane)
      store.change({ lanes })
    })
    container.append(label)
    return label
  })
  return ({ lanes }, atMs) => {
    const servers = serversAt(picture, atMs)
    for (const [lane, label] of labels.entries()) {
      label.ariaPressed = String(lanes.has(lane))
      const server = servers[lane]
      const words = label.querySelector('span')
      if (server === undefined || words === null) continue
      label.dataset['role'] = server.role
      words.textContent =
        server.role === 'down' ? 'down' : `${server.role}, term ${server.term}, ${server.commit}/${server.last}`
      label.title = `${server.role}, term ${server.term}, committed ${server.commit} of ${server.last} entries`
    }
  }
}
