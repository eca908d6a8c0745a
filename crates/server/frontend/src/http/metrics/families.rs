//! Builds Prometheus metric families from plain numbers when `/metrics` is requested.

use prometheus::proto::{
    Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType,
};

/// The metric families built so far.
#[derive(Default)]
pub struct Families {
    all: Vec<MetricFamily>,
}

/// The name and the value of each label of a metric.
pub(super) type Labels<'a> = &'a [(&'static str, &'a str)];

impl Families {
    /// Adds a gauge without labels.
    pub fn gauge(&mut self, name: &str, help: &str, value: f64) {
        self.labelled_gauge(name, help, &[], value);
    }

    /// Adds a gauge with labels. Call this once for each set of labels.
    pub fn labelled_gauge(&mut self, name: &str, help: &str, labels: Labels<'_>, value: f64) {
        let mut gauge = Gauge::default();
        gauge.set_value(value);
        let mut metric = labelled(labels);
        metric.set_gauge(gauge);
        self.push(name, help, MetricType::GAUGE, metric);
    }

    /// Adds a counter. Call this once for each set of labels.
    pub fn counter(&mut self, name: &str, help: &str, labels: Labels<'_>, value: f64) {
        self.push(name, help, MetricType::COUNTER, counter_metric(labels, value));
    }

    /// Adds a complete metric family, whose name must not exist yet.
    pub(super) fn family(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        metrics: Vec<Metric>,
    ) {
        let mut family = MetricFamily::default();
        family.set_name(name.to_owned());
        family.set_help(help.to_owned());
        family.set_field_type(kind);
        family.set_metric(metrics);
        self.all.push(family);
    }

    /// Adds a histogram, given the upper bounds and the cumulative counts of its buckets.
    pub(super) fn histogram(
        &mut self,
        name: &str,
        help: &str,
        labels: Labels<'_>,
        observed: &Observed,
    ) {
        let buckets = observed.buckets.iter().map(|&(bound, count)| {
            let mut bucket = Bucket::default();
            bucket.set_upper_bound(bound);
            bucket.set_cumulative_count(count);
            bucket
        });
        let mut histogram = Histogram::default();
        histogram.set_bucket(buckets.collect());
        histogram.set_sample_count(observed.count);
        histogram.set_sample_sum(observed.sum);

        let mut metric = labelled(labels);
        metric.set_histogram(histogram);
        self.push(name, help, MetricType::HISTOGRAM, metric);
    }

    /// Returns the metric families in the order in which they were added.
    pub(super) fn finish(self) -> Vec<MetricFamily> {
        self.all
    }

    /// Adds a metric to the family with this name, and creates the family if it is new.
    fn push(&mut self, name: &str, help: &str, kind: MetricType, metric: Metric) {
        if let Some(family) = self.all.iter_mut().find(|family| family.name() == name) {
            family.mut_metric().push(metric);
            return;
        }
        self.family(name, help, kind, vec![metric]);
    }
}

/// The current values of a histogram.
pub(super) struct Observed {
    /// The upper bound and the cumulative count of each bucket.
    pub(super) buckets: Vec<(f64, u64)>,
    pub(super) count: u64,
    pub(super) sum: f64,
}

/// Creates a counter metric with these labels.
pub(super) fn counter_metric(labels: Labels<'_>, value: f64) -> Metric {
    let mut counter = Counter::default();
    counter.set_value(value);
    let mut metric = labelled(labels);
    metric.set_counter(counter);
    metric
}

fn labelled(labels: Labels<'_>) -> Metric {
    let pairs = labels.iter().map(|(name, value)| {
        let mut pair = LabelPair::default();
        pair.set_name((*name).to_owned());
        pair.set_value((*value).to_owned());
        pair
    });
    Metric::from_label(pairs.collect())
}
