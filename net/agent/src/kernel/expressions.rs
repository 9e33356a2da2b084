//! Translates a rule's statements into the register machine's expressions.

use netlink_bindings::nftables::{
    CmpOps, CtKeys, FibFlags, LookupFlags, MetaKeys, NumgenTypes, PayloadBase, PushDataAttrs,
    PushExprListAttrs, RangeOps, Registers, RejectTypes, VerdictCode,
};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::NLA_F_NESTED;

use super::netlink::attribute;
use crate::rules::table::{Field, Statement, Verdict, protocol_number};

/// The first 32-bit register. Each statement loads its fields into consecutive ones from here.
const FIRST: u32 = Registers::Reg3200 as u32;
const VERDICT: u32 = Registers::RegVerdict as u32;

// From the kernel's headers, where the bindings lack them or have them wrong.
const NFTA_EXPR_DATA: u16 = 2;
const NFTA_LOOKUP_SREG: u16 = 2;
const NFTA_LOOKUP_DREG: u16 = 3;
const NFTA_NG_DREG: u16 = 1;
const NFTA_DYNSET_SET_NAME: u16 = 1;
const NFTA_DYNSET_OP: u16 = 3;
const NFTA_DYNSET_SREG_KEY: u16 = 4;
const NFTA_DYNSET_TIMEOUT: u16 = 6;
const NFT_FIB_RESULT_OIF: u32 = 1;
const CT_ESTABLISHED_OR_RELATED: u32 = 0b110;
const CT_DIRECTION_ORIGINAL: u8 = 0;
const ICMP_PORT_UNREACHABLE: u8 = 3;

type List<P> = PushExprListAttrs<P>;

pub fn encode<P: Pusher>(list: List<P>, rule: &[Statement]) {
    rule.iter().fold(list, statement);
}

pub fn verdict<P: Pusher>(data: PushDataAttrs<P>, verdict: &Verdict) -> P {
    let (code, chain) = match verdict {
        Verdict::Accept => (VerdictCode::Accept, None),
        Verdict::Drop => (VerdictCode::Drop, None),
        Verdict::Return => (VerdictCode::Return, None),
        Verdict::Jump(chain) => (VerdictCode::Jump, Some(chain)),
        Verdict::Goto(chain) => (VerdictCode::Goto, Some(chain)),
    };
    let mut attributes = data.nested_verdict().push_code(code as u32);
    if let Some(chain) = chain {
        attributes = attributes.push_chain_bytes(chain.as_bytes());
    }
    attributes.end_nested().end_nested()
}

fn statement<P: Pusher>(list: List<P>, statement: &Statement) -> List<P> {
    match statement {
        Statement::Established => established(list),
        Statement::Spoofed => compare(reverse_path(list), CmpOps::Eq, &[0; 4]),
        Statement::FromLink(prefix) => {
            let list = meta(list, MetaKeys::Iifname, FIRST);
            compare(list, CmpOps::Eq, prefix.as_bytes())
        }
        Statement::ToLink(prefix) => {
            let list = meta(list, MetaKeys::Oifname, FIRST);
            compare(list, CmpOps::Eq, prefix.as_bytes())
        }
        Statement::Protocol(protocol) => {
            let list = load(list, &[Field::Protocol]);
            compare(list, CmpOps::Eq, &[protocol_number(*protocol)])
        }
        Statement::Ports(first, last) => {
            let list = load(list, &[Field::Port]);
            range(list, RangeOps::Eq, [first, last].map(|it| it.to_be_bytes()))
        }
        Statement::Within(field, network) | Statement::Outside(field, network) => {
            let is_within = matches!(statement, Statement::Within(..));
            let operator = if is_within {
                RangeOps::Eq
            } else {
                RangeOps::Neq
            };
            let bounds = [network.network(), network.broadcast()].map(|it| it.octets());
            range(load(list, &[*field]), operator, bounds)
        }
        Statement::OneIn(count) => {
            compare(load(list, &[Field::Random(*count)]), CmpOps::Eq, &[0; 4])
        }
        Statement::In(key, set) => lookup(load(list, key), set, None, 0),
        Statement::NotIn(key, set) => {
            lookup(load(list, key), set, None, LookupFlags::Invert as u32)
        }
        Statement::VerdictMap(key, map) => lookup(load(list, key), map, Some(VERDICT), 0),
        Statement::DnatMap(key, map) => dnat(lookup(load(list, key), map, Some(FIRST), 0)),
        Statement::Dnat(endpoint) => {
            let list = immediate(list, FIRST, &endpoint.ip().octets());
            dnat(immediate(list, FIRST + 1, &endpoint.port().to_be_bytes()))
        }
        Statement::RememberSource { set, seconds } => {
            update_set(load(list, &[Field::Source]), set, *seconds)
        }
        Statement::Masquerade => list.nested_elem().push_name(c"masq").end_nested(),
        Statement::ResetTcp => reject(list, RejectTypes::TcpRst),
        Statement::PortUnreachable => reject(list, RejectTypes::IcmpUnreach),
        Statement::Verdict(decision) => {
            let immediate = list.nested_elem().nested_data_immediate();
            let immediate = verdict(immediate.push_dreg(VERDICT).nested_data(), decision);
            immediate.end_nested().end_nested()
        }
    }
}

fn load<P: Pusher>(list: List<P>, fields: &[Field]) -> List<P> {
    (fields.iter().zip(FIRST..)).fold(list, |list, (field, register)| match *field {
        Field::Source => payload(list, PayloadBase::NetworkHeader, 12, 4, register),
        Field::Destination => payload(list, PayloadBase::NetworkHeader, 16, 4, register),
        Field::Port => payload(list, PayloadBase::TransportHeader, 2, 2, register),
        Field::Protocol => meta(list, MetaKeys::L4Proto, register),
        Field::OriginalDestination => original(list, CtKeys::DstIp, register),
        Field::OriginalPort => original(list, CtKeys::ProtoDst, register),
        Field::Random(count) => {
            let mut numgen = (list.nested_elem().nested_data_numgen())
                .push_modulus(count)
                .push_type(NumgenTypes::Random as u32);
            attribute(&mut numgen, NFTA_NG_DREG, &register.to_be_bytes());
            numgen.end_nested().end_nested()
        }
    })
}

fn payload<P: Pusher>(
    list: List<P>,
    base: PayloadBase,
    offset: u32,
    length: u32,
    register: u32,
) -> List<P> {
    let payload = list.nested_elem().nested_data_payload();
    let payload = payload.push_dreg(register).push_base(base as u32);
    let payload = payload.push_offset(offset).push_len(length);
    payload.end_nested().end_nested()
}

fn meta<P: Pusher>(list: List<P>, key: MetaKeys, register: u32) -> List<P> {
    let meta = list.nested_elem().nested_data_meta();
    let meta = meta.push_dreg(register).push_key(key as u32);
    meta.end_nested().end_nested()
}

/// Loads a field of the connection's first packet, as it was before DNAT.
fn original<P: Pusher>(list: List<P>, key: CtKeys, register: u32) -> List<P> {
    let ct = list.nested_elem().nested_data_ct().push_dreg(register);
    let ct = (ct.push_key(key as u32)).push_direction(CT_DIRECTION_ORIGINAL);
    ct.end_nested().end_nested()
}

fn established<P: Pusher>(list: List<P>) -> List<P> {
    let ct = list.nested_elem().nested_data_ct().push_dreg(FIRST);
    let list = ct.push_key(CtKeys::State as u32).end_nested().end_nested();
    let and = list.nested_elem().nested_data_bitwise();
    let and = and.push_sreg(FIRST).push_dreg(FIRST).push_len(4);
    let mask = CT_ESTABLISHED_OR_RELATED.to_ne_bytes();
    let and = and.nested_mask().push_value(&mask).end_nested();
    let and = and.nested_xor().push_value(&[0; 4]).end_nested();
    compare(and.end_nested().end_nested(), CmpOps::Neq, &[0; 4])
}

/// Loads the index of the input link if the route back to the source uses it, and otherwise 0.
fn reverse_path<P: Pusher>(list: List<P>) -> List<P> {
    let fib = (list.nested_elem().nested_data_fib().push_dreg(FIRST))
        .push_result(NFT_FIB_RESULT_OIF)
        .push_flags(FibFlags::Saddr as u32 | FibFlags::Iif as u32);
    fib.end_nested().end_nested()
}

fn immediate<P: Pusher>(list: List<P>, register: u32, value: &[u8]) -> List<P> {
    let immediate = list.nested_elem().nested_data_immediate();
    let data = immediate.push_dreg(register).nested_data();
    let immediate = data.push_value(value).end_nested();
    immediate.end_nested().end_nested()
}

fn compare<P: Pusher>(list: List<P>, operator: CmpOps, value: &[u8]) -> List<P> {
    let cmp = list.nested_elem().nested_data_cmp().push_sreg(FIRST);
    let data = cmp.push_op(operator as u32).nested_data();
    let cmp = data.push_value(value).end_nested();
    cmp.end_nested().end_nested()
}

fn range<P: Pusher, const N: usize>(
    list: List<P>,
    operator: RangeOps,
    [first, last]: [[u8; N]; 2],
) -> List<P> {
    let range = list.nested_elem().nested_data_range();
    let range = range.push_sreg(FIRST).push_op(operator as u32);
    let range = range.nested_from_data().push_value(&first).end_nested();
    let range = range.nested_to_data().push_value(&last).end_nested();
    range.end_nested().end_nested()
}

fn lookup<P: Pusher>(list: List<P>, set: &str, result: Option<u32>, flags: u32) -> List<P> {
    let lookup = list.nested_elem().nested_data_lookup();
    let mut lookup = lookup.push_set_bytes(set.as_bytes()).push_flags(flags);
    attribute(&mut lookup, NFTA_LOOKUP_SREG, &FIRST.to_be_bytes());
    if let Some(register) = result {
        attribute(&mut lookup, NFTA_LOOKUP_DREG, &register.to_be_bytes());
    }
    lookup.end_nested().end_nested()
}

/// Translates the destination to the address and port in the first two registers.
fn dnat<P: Pusher>(list: List<P>) -> List<P> {
    let nat = (list.nested_elem().nested_data_nat())
        .push_type(libc::NFT_NAT_DNAT as u32)
        .push_family(libc::NFPROTO_IPV4 as u32)
        .push_reg_addr_min(FIRST)
        .push_reg_proto_min(FIRST + 1);
    nat.end_nested().end_nested()
}

fn update_set<P: Pusher>(list: List<P>, set: &str, seconds: u32) -> List<P> {
    let (mut data, name) = (Vec::new(), format!("{set}\0"));
    let (operation, timeout) = (libc::NFT_DYNSET_OP_UPDATE, u64::from(seconds) * 1000);
    attribute(&mut data, NFTA_DYNSET_SET_NAME, name.as_bytes());
    attribute(&mut data, NFTA_DYNSET_OP, &operation.to_be_bytes());
    attribute(&mut data, NFTA_DYNSET_SREG_KEY, &FIRST.to_be_bytes());
    attribute(&mut data, NFTA_DYNSET_TIMEOUT, &timeout.to_be_bytes());
    let mut dynset = list.nested_elem().push_name(c"dynset");
    attribute(&mut dynset, NFTA_EXPR_DATA | NLA_F_NESTED, &data);
    dynset.end_nested()
}

fn reject<P: Pusher>(list: List<P>, kind: RejectTypes) -> List<P> {
    let reject = list.nested_elem().nested_data_reject();
    let reject = (reject.push_type(kind as u32)).push_icmp_code(ICMP_PORT_UNREACHABLE);
    reject.end_nested().end_nested()
}
