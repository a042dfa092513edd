/** Renders a simulation's trace as an interactive HTML page, or as a log for the ShiViz visualiser. */
import { readFileSync } from 'node:fs'
import {
  type CampaignPicture,
  type Case,
  type Film,
  pageOf,
  type ScenarioRun,
  shivizLines,
  type Span,
  wholeOf,
  type WholeRun,
} from '../../lab/index.ts'
import { buildOf } from './build-id.ts'

/** The output format: an HTML page, or the time span to export for ShiViz. */
export type TraceFormat = 'page' | Span

export type RenderedTrace = {
  readonly trace: string
  /** A summary of the run, for the campaign report. */
  readonly whole: WholeRun
}

export function renderTrace(
  shape: TraceFormat,
  film: Film,
  recorded: { readonly scenario: string; readonly given: Case },
  run: ScenarioRun,
): RenderedTrace {
  const trace = film.develop({ build: buildOf(), ...recorded }, run)
  const overview = wholeOf(trace)
  if (shape !== 'page') return { trace: `${[...shivizLines(trace, shape)].join('\n')}\n`, whole: overview }
  return {
    trace: pageOf(trace, { script: readViewerFile('viewer.js'), style: readViewerFile('style.css') }),
    whole: overview,
  }
}

export function campaignPageOf(campaign: CampaignPicture): string {
  return pageOf(campaign, { script: readViewerFile('campaign.js'), style: readViewerFile('campaign-style.css') })
}

const readViewerFile = (file: string): string => readFileSync(new URL(`../viewer/${file}`, import.meta.url), 'utf8')
