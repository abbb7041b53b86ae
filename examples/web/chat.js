// A chat on the topic whose ticket is in the link's fragment, which a browser sends to no server. `make demo-web` serves it.

import { Node, Ticket } from './dtt-web/index.js';

const MAX_LINES = 500;
const $ = (id) => document.getElementById(id);

/** Strings among the children become text, never markup. */
function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

/** Anybody can take any nick, so the id stands beside it. */
const who = (nick, id) => [element('bdi', String(nick).slice(0, 64)), element('small', id.slice(0, 6))];

function show(className, text, author = []) {
  const line = Object.assign(element('li', ...author, element('p', String(text).slice(0, 2000))), { className });
  $('lines').append(line);
  if ($('lines').children.length > MAX_LINES) $('lines').firstChild.remove();
  line.scrollIntoView();
}

function showState(textContent, className = '') {
  Object.assign($('state'), { textContent, className });
}

function showMessage({ content, author }) {
  try {
    const { nick = '', text = '' } = JSON.parse(new TextDecoder().decode(content));
    show('', text, who(nick, author));
  } catch {
    show('notice', `${author.slice(0, 6)} sent something that is no line of a chat`);
  }
}

async function showMembers(topic) {
  const members = new Map();
  for await (const { type, member } of topic.memberChanges()) {
    if (type === 'memberLeft') members.delete(member.id);
    else members.set(member.id, element('li', ...who(member.nick, member.id)));
    $('members').replaceChildren(...members.values());
  }
}

async function chat() {
  const ticket = location.hash ? new Ticket(location.hash.slice(1)) : Ticket.create();
  history.replaceState(null, '', `#${ticket}`);
  $('name').textContent = ticket.name ?? 'dtt chat';
  const node = await Node.start(await (await fetch('options.json')).json());
  $('nick').value = sessionStorage.nick ?? 'Guest';
  const topic = await node.join(ticket, { nick: $('nick').value, history: 50 });

  $('nick').onchange = () => {
    sessionStorage.nick = $('nick').value;
    topic.setNick($('nick').value);
  };
  $('share').onclick = () => navigator.clipboard.writeText(location.href).then(() => show('notice', 'The link is copied'));
  $('form').onsubmit = (event) => {
    event.preventDefault();
    const line = { nick: $('nick').value, text: $('text').value, id: String(Date.now()) };
    $('text').value = '';
    topic.broadcast(JSON.stringify(line)).then(
      () => show('own', line.text),
      (error) => show('notice', `Not sent: ${error.message}`),
    );
  };
  $('send').disabled = false;
  void showMembers(topic);

  for await (const event of topic) {
    if (event.type === 'received') showMessage(event);
    else if (event.type === 'missed' || event.type === 'lagged') show('notice', 'Some messages are missing');
    else if (event.state === 'joined') showState('Connected', 'joined');
    else if (event.type === 'stateChanged') {
      showState('Looking for members');
      topic.joined({ timeout: 10_000 }).catch((error) => showState(error.message));
    }
  }
}

addEventListener('hashchange', () => location.reload());
chat().catch((error) => showState(error.message));
